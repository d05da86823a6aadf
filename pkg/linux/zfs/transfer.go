package zfs

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// This file sends and receives streams whose other end is on another host.

// ErrBadStream means that a stream is damaged or incomplete. ZFS keeps the intact part for a later attempt.
var ErrBadStream = errors.New("the stream is damaged or incomplete")

// ErrMismatch means that an incremental stream does not fit the dataset, although both have its base.
var ErrMismatch = errors.New("the stream does not fit the dataset")

// ErrQuota is the kind of ErrNoSpace that a quota causes during Receive.
var ErrQuota = fmt.Errorf("%w: a quota is exceeded", ErrNoSpace)

// pipeBytes is the capacity of the pipe to or from zfs. It is the default limit of pipe(7).
const pipeBytes = 1 << 20

// SendSpec describes a stream without properties.
type SendSpec struct {
	// From is an earlier snapshot, its bookmark, or the origin of a clone. If it is empty, the stream is a full one.
	From, Snapshot string
	// IsRaw sends encrypted data as it is on disk.
	IsRaw bool
	// Token resumes an interrupted stream, and replaces the other fields.
	Token string
}

func (s SendSpec) args() []string {
	if s.Token != "" {
		return []string{"send", "-t", s.Token}
	}
	args := []string{"send", "-L", "-c"}
	if s.IsRaw {
		args = []string{"send", "-w"}
	}
	if s.From != "" {
		args = append(args, "-i", s.From)
	}
	return append(args, s.Snapshot)
}

func newStreamPipe() (read, write *os.File, err error) {
	if read, write, err = os.Pipe(); err != nil {
		return nil, nil, err
	}
	conn, err := read.SyscallConn()
	if err == nil {
		err = conn.Control(func(fd uintptr) {
			_, _ = unix.FcntlInt(fd, unix.F_SETPIPE_SZ, pipeBytes) // a smaller pipe is only slower
		})
	}
	if err != nil {
		return nil, nil, errors.Join(err, read.Close(), write.Close())
	}
	return read, write, nil
}

// Send passes a stream to consume. If `zfs send` fails, the stream ends early, and Send returns that failure.
func (c *Client) Send(ctx context.Context, s SendSpec, consume func(io.Reader) error) error {
	return c.stream(ctx, "zfs", s.args(), consume)
}

// stream passes the output of a command to consume, without keeping it in memory.
func (c *Client) stream(ctx context.Context, tool string, args []string, consume func(io.Reader) error) error {
	read, write, err := newStreamPipe()
	if err != nil {
		return err
	}
	running, kill := context.WithCancel(ctx)
	defer kill()
	ended := make(chan error, 1)
	go func() {
		_, err := c.run.Run(running, run.Cmd{Tool: tool, Args: args, OutputFile: write})
		ended <- errors.Join(err, write.Close())
	}()
	failure := consume(read)
	if failure != nil {
		kill()
	}
	closed := read.Close()
	if err := <-ended; err != nil && (failure == nil || !errors.Is(err, context.Canceled)) {
		return err
	}
	return errors.Join(failure, closed)
}

// ReceiveSpec describes the result of a stream.
type ReceiveSpec struct {
	// Snapshot is the name that the received snapshot gets, and GUID is the GUID that it must have.
	Snapshot, GUID string
	// Properties apply to a new dataset. The property origin makes it a clone.
	Properties []Setting
}

// Receive stores a stream. It never mounts, rolls back or destroys anything, and an interrupted receive can be
// resumed. Errors include ErrBadStream, ErrMismatch and ErrNoSpace. After an error, one Read of the stream may still be running.
func (c *Client) Receive(ctx context.Context, s ReceiveSpec, stream io.Reader) error {
	buffered := bufio.NewReader(stream)
	guid, version, err := peekBegin(buffered)
	if err != nil {
		return err
	}
	if guid != s.GUID {
		return fmt.Errorf("%w: it has the snapshot with the GUID %s instead of %s", ErrBadStream, guid, s.GUID)
	}
	read, write, err := newStreamPipe()
	if err != nil {
		return err
	}
	go func() {
		// zfs detects a stream that ends early, so these errors add nothing.
		_, _ = io.CopyBuffer(struct{ io.Writer }{write}, struct{ io.Reader }{buffered}, make([]byte, pipeBytes))
		_ = write.Close()
	}()
	args := []string{"receive", "-s", "-u"}
	for _, p := range s.Properties {
		args = append(args, "-o", p.Name+"="+p.Value)
	}
	_, err = c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: append(args, s.Snapshot), InputFile: read})
	if err != nil {
		err = receiveError(cmp.Or(run.Stderr(err), err.Error()), parent(s.Snapshot), version)
	}
	return errors.Join(err, read.Close())
}

// receiveError interprets a message of zfs_receive_one in libzfs_sendrecv.c.
func receiveError(text, dataset string, version uint64) error {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
	}
	first, _, _ := strings.Cut(strings.Replace(text, "does not\n", "does not ", 1), "\n") // the other lines repeat the token
	cause := receiveCause(text, dataset)
	switch {
	case has("checksum mismatch", "incomplete stream", "failed to read from stream"):
		cause = ErrBadStream
	case has("kernel modules must be upgraded"): // libzfs prints this for any EINVAL of a resumable receive
		cause, first = ErrMismatch, "ZFS refuses the stream for "+dataset+" as invalid"
	case has("requires -L", "IV set guid", "match incremental source", "invalid backup stream"):
		cause = ErrMismatch
	case has("space quota exceeded"):
		cause = ErrQuota
	case has("pool must be upgraded"):
		first = fmt.Sprintf("the stream needs the pool features %s: enable them with `zpool set feature@NAME=enabled %s`", strings.Join(featuresOf(version), ", "), PoolOf(dataset))
	}
	return &causeError{cause: cause, err: errors.New(first)}
}

// The layout of the first record of a stream (struct drr_begin in include/sys/zfs_ioctl.h).
const (
	atMagic, atVersion, atGUID, beginBytes = 8, 16, 40, 56
	streamMagic                            = 0x2f5bacbac
	kindMask, singleSnapshot               = 3, 1
)

// PeekStream returns the GUID of the snapshot in a stream, and consumes nothing. It refuses the compound
// streams of `zfs send -p` and `-R`, which can set any property and change other datasets.
func PeekStream(r *bufio.Reader) (guid string, err error) {
	guid, _, err = peekBegin(r)
	return guid, err
}

func peekBegin(r *bufio.Reader) (guid string, version uint64, err error) {
	begin, err := r.Peek(beginBytes)
	if err != nil {
		return "", 0, fmt.Errorf("%w: %w", ErrBadStream, err)
	}
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		if order.Uint32(begin) == 0 && order.Uint64(begin[atMagic:]) == streamMagic && order.Uint64(begin[atVersion:])&kindMask == singleSnapshot {
			return strconv.FormatUint(order.Uint64(begin[atGUID:]), 10), order.Uint64(begin[atVersion:]), nil
		}
	}
	return "", 0, fmt.Errorf("%w: it does not begin with a single snapshot", ErrBadStream)
}

// AbortReceive discards the state of an interrupted receive. It destroys a dataset that has no snapshot yet.
func (c *Client) AbortReceive(ctx context.Context, dataset string) error {
	_, err := c.zfs(ctx, []string{"receive", "-A", dataset}, dataset)
	return err
}

// ResumePoint returns the GUIDs of the base and of the snapshot of an interrupted stream. from is empty for a
// full stream. The snapshots need not exist on this host.
func (c *Client) ResumePoint(ctx context.Context, token string) (from, to string, err error) {
	out, err := c.zfs(ctx, []string{"send", "-n", "-v", "-t", token}, "")
	if to = tokenGUID(out); to == "" {
		return "", "", cmp.Or(err, unexpectedOutput(out))
	}
	return tokenNumber(out, "fromguid"), to, nil
}

// CheckEncryptedStreams returns an error if this host's OpenZFS can damage encrypted data that it sends or receives.
func (c *Client) CheckEncryptedStreams() error {
	version, err := ModuleVersion()
	if err != nil {
		return err
	}
	return checkEncryptedStreams(version)
}

func checkEncryptedStreams(version string) error {
	v := make([]int, 3)
	_, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2])
	if err == nil && (slices.Compare(v, []int{2, 3, 3}) >= 0 || v[0] == 2 && v[1] == 2 && v[2] >= 8 && v[2] < 99) {
		return nil
	}
	return fmt.Errorf("OpenZFS %s can corrupt encrypted data that it sends, or crash when it mounts the copy (https://github.com/openzfs/zfs/issues/12014): upgrade to 2.2.8, 2.3.3 or later", version)
}
