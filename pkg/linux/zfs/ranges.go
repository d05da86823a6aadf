package zfs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/sendstream"
)

// ReadRanges passes the ranges of a zvol's stream to visit. The base can be a bookmark. ZFS reads all data of the
// stream for this. The ranges are complete only if ReadRanges returns nil.
func (c *Client) ReadRanges(ctx context.Context, s SendSpec, want sendstream.GUIDs, visit func(sendstream.Range)) error {
	return c.parseStream(ctx, s, func(stream io.Reader) error { return sendstream.Read(stream, want, visit) })
}

// ChangedObjects returns the sorted inode numbers of the files whose content a filesystem's stream changes, among other
// numbers. The base can be a bookmark. ZFS reads all data of the stream for this.
func (c *Client) ChangedObjects(ctx context.Context, s SendSpec, want sendstream.GUIDs) (objects []uint64, err error) {
	err = c.parseStream(ctx, s, func(stream io.Reader) (err error) {
		objects, err = sendstream.ChangedObjects(stream, want)
		return err
	})
	return objects, err
}

func (c *Client) parseStream(ctx context.Context, s SendSpec, parse func(io.Reader) error) error {
	var refusal error
	err := c.Send(ctx, s, func(stream io.Reader) error {
		refusal = parse(stream)
		return refusal
	})
	if errors.Is(refusal, sendstream.ErrUnsupported) {
		return refusal // zfs may only have reported the broken pipe
	}
	return err
}

// CheckRanges returns an error if ReadRanges or ChangedObjects could miss a change on this host, or harm the dataset.
func (c *Client) CheckRanges(isEncrypted bool) error {
	if err := checkSendParameters("/sys/module/zfs/parameters"); err != nil || !isEncrypted {
		return err
	}
	return c.CheckEncryptedStreams()
}

// checkSendParameters requires the defaults of two parameters. With the first, a stream silently skips the data below
// an unreadable indirect block. Without the second, it trusts the birth times of holes, which old versions got wrong.
func checkSendParameters(dir string) error {
	for _, want := range []Setting{{Name: "zfs_send_corrupt_data", Value: "0"}, {Name: "send_holes_without_birth_time", Value: "1"}} {
		file := filepath.Join(dir, want.Name)
		switch value, err := os.ReadFile(file); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return err
		case strings.TrimSpace(string(value)) != want.Value:
			return fmt.Errorf("`zfs send` can omit changes: write %s to %s", want.Value, file)
		}
	}
	return nil
}
