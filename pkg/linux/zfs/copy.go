package zfs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// copyPrefix is the name prefix of an unfinished copy. Volume names never start with a dot,
// so an unfinished copy cannot have the name of a volume.
const copyPrefix = ".copy."

// PartialName returns the temporary name that Copy gives a dataset until the copy is
// complete. For example, "tank/a" becomes "tank/.copy.a".
func PartialName(dataset string) string {
	i := strings.LastIndexByte(dataset, '/') + 1
	return dataset[:i] + copyPrefix + dataset[i:]
}

// ParsePartialName is the inverse of PartialName. It returns false for other names.
func ParsePartialName(name string) (string, bool) {
	i := strings.LastIndexByte(name, '/') + 1
	rest, ok := strings.CutPrefix(name[i:], copyPrefix)
	return name[:i] + rest, ok
}

// Copy creates the dataset s.Name as an independent copy of a snapshot. The fields of s work
// as in Clone, except that Copy does not set canmount. The new dataset has one snapshot,
// which is named after the source snapshot. Copy has no timeout other than the deadline of
// ctx.
//
// The new dataset is named PartialName(s.Name) until its data and properties are complete. A
// retry resumes an interrupted copy if the snapshot and properties are unchanged. Otherwise
// the retry starts from the beginning.
//
// A rename marks the copy as complete, because a property would be an unreliable marker.
// `zfs receive` sets properties before the data arrives, and it succeeds even if the kernel
// rejects a property.
//
// Errors include ErrExists, ErrNotExist (for the snapshot), ErrNoParent, ErrNoSpace,
// ErrNoKey and ErrBadValue. A partial dataset can remain after an error.
func (c *Client) Copy(ctx context.Context, snapshot string, s Spec) error {
	source, err := c.Get(ctx, snapshot)
	if errors.Is(err, ErrNoParent) {
		err = withCause(err, ErrNotExist) // for consistency with Clone
	}
	if err != nil {
		return err
	}
	if !source.Snapshot() || (source.Type() == Volume) != (s.VolumeBytes > 0) {
		return &causeError{cause: ErrBadValue, err: fmt.Errorf("cannot create %s: source %s is not a snapshot of the requested type (filesystem or zvol)", s.Name, snapshot)}
	}
	if _, err := c.Get(ctx, s.Name); !errors.Is(err, ErrNotExist) {
		if err == nil {
			err = &causeError{cause: ErrExists, err: fmt.Errorf("cannot copy to '%s': dataset already exists", s.Name)}
		}
		return err
	}
	if err := c.copyOrResume(ctx, source, s); err != nil {
		return err
	}
	return c.Rename(ctx, PartialName(s.Name), s.Name)
}

// DropCopy destroys the unfinished copy named PartialName(dataset). It returns ErrNotExist
// if there is no such copy, and ErrBusy while `zfs receive` is running. It returns
// ErrDependents if other tools have created snapshots of the copy.
func (c *Client) DropCopy(ctx context.Context, dataset string) error {
	return c.destroyPartial(ctx, PartialName(dataset))
}

// copyOrResume copies the source snapshot to the temporary dataset PartialName(s.Name). It
// resumes an interrupted copy if possible.
func (c *Client) copyOrResume(ctx context.Context, source Dataset, s Spec) error {
	part := PartialName(s.Name)
	send, err := c.remainingSendArgs(ctx, source, part, s)
	if err != nil {
		return err
	}
	if send != nil {
		if err := c.receive(ctx, send, source.Name, part, s); err != nil {
			return err
		}
	}
	return c.finishCopy(ctx, source, part, s)
}

// remainingSendArgs returns the `zfs send` arguments that are needed to finish a copy. It
// returns nil if all data has already been received. If an interrupted copy cannot be
// resumed, the function destroys the partial dataset and returns the arguments for a full
// send.
func (c *Client) remainingSendArgs(ctx context.Context, source Dataset, part string, s Spec) ([]string, error) {
	// Send the blocks as they are on disk: -L avoids splitting large blocks into 128 KiB pieces,
	// and -c avoids decompression. Do not use -e, because an encrypted dataset cannot receive
	// embedded blocks.
	everything := []string{"-L", "-c", source.Name}
	d, err := c.Get(ctx, part)
	if errors.Is(err, ErrNotExist) {
		return everything, nil
	}
	if err != nil {
		return nil, err
	}
	resumable, err := c.canResume(ctx, d, source, s)
	if err != nil {
		return nil, err
	}
	if !resumable {
		return everything, c.destroyPartial(ctx, part)
	}
	if token, interrupted := d.Value(resumeToken); interrupted {
		return []string{"-t", token}, nil
	}
	return nil, nil
}

const resumeToken = "receive_resume_token"

// canResume reports whether an unfinished copy can be continued. The copy must have been
// started with the snapshot, the key and the properties that are requested now.
func (c *Client) canResume(ctx context.Context, part, source Dataset, s Spec) (bool, error) {
	for name, p := range part.properties {
		isSetByCopy := name == "volsize" || name == "refreservation" || name == "keylocation"
		if isUnwanted := p.Source == "local" && !isSetByCopy && !s.has(name); isUnwanted {
			return false, nil
		}
	}
	if same, err := c.unlockPartial(ctx, part, s.Key); !same {
		return false, err
	}
	guid := source.properties["guid"].Value
	if token, interrupted := part.Value(resumeToken); interrupted {
		// Use a dry run of `zfs send` to find out which snapshot the resume token belongs to. The
		// dry run prints the snapshot's GUID even if the snapshot no longer exists.
		out, err := c.zfs(ctx, []string{"send", "-n", "-v", "-t", token}, source.Name)
		if out != "" && tokenGUID(out) != guid {
			return false, nil
		}
		return err == nil, err
	}
	return c.hasSnapshot(ctx, part.Name, source)
}

// tokenGUID returns the snapshot GUID in the output of `zfs send -nvt`, or "".
func tokenGUID(out string) string { return tokenNumber(out, "toguid") }

func tokenNumber(out, field string) string {
	for line := range strings.Lines(out) {
		if hex, ok := strings.CutPrefix(strings.TrimSpace(line), field+" = 0x"); ok {
			if guid, err := strconv.ParseUint(hex, 16, 64); err == nil {
				return strconv.FormatUint(guid, 10)
			}
		}
	}
	return ""
}

// hasSnapshot reports whether the dataset has a snapshot with the name and GUID of the
// source snapshot. Such a snapshot exists only after all data has been received.
func (c *Client) hasSnapshot(ctx context.Context, dataset string, source Dataset) (bool, error) {
	_, snapshot, _ := strings.Cut(source.Name, "@")
	received, err := c.Get(ctx, dataset+"@"+snapshot)
	if errors.Is(err, ErrNotExist) {
		return false, nil
	}
	return err == nil && received.properties["guid"] == source.properties["guid"], err
}

// receive pipes `zfs send` into `zfs receive`. The new dataset is not mounted, and an
// interrupted receive can be resumed.
func (c *Client) receive(ctx context.Context, send []string, snapshot, part string, s Spec) error {
	args := []string{"receive", "-s", "-u"}
	for _, p := range s.Properties {
		args = append(args, "-o", p.Name+"="+p.Value)
	}
	var files []*os.File
	if s.Key != nil && send[0] != "-t" { // a resumed copy already has its key
		pipe, err := keyPipe(s.Key)
		if err != nil {
			return err
		}
		defer func() { _ = pipe.Close() }() // only read
		args, files = append(args, encryptionArgs(keyFromPipe)...), []*os.File{pipe}
	}
	_, err := c.run.Pipe(ctx, run.Cmd{Tool: "zfs", Args: append([]string{"send"}, send...)}, run.Cmd{Tool: "zfs", Args: append(args, part), ExtraFiles: files})
	return classifyStream(err, snapshot, part)
}

// finishCopy verifies that all data was received and sets the remaining properties. For an
// encrypted filesystem, it also calls FinishAccounting.
func (c *Client) finishCopy(ctx context.Context, source Dataset, part string, s Spec) error {
	whole, err := c.hasSnapshot(ctx, part, source)
	if err != nil {
		return err
	}
	d, err := c.Get(ctx, part)
	if err != nil {
		return err
	}
	if _, interrupted := d.Value(resumeToken); interrupted || !whole {
		return fmt.Errorf("%s is an incomplete copy of %s", part, source.Name)
	}
	if d.Type() != Volume && d.EncryptionRoot() != "" {
		if err := c.FinishAccounting(ctx, part); err != nil {
			return err
		}
	}
	if missing := s.missingSettings(d); len(missing) > 0 {
		return c.SetAll(ctx, part, missing)
	}
	return nil
}

// missingSettings returns the settings of s that the received dataset d still lacks.
func (s Spec) missingSettings(d Dataset) []Setting {
	var list []Setting
	for _, p := range s.Properties {
		if have, ok := d.Local(p.Name); !ok || have != p.Value {
			list = append(list, p)
		}
	}
	if location, _ := d.Value("keylocation"); location == keyFromPipe {
		list = append(list, Setting{Name: "keylocation", Value: keyFromStdin})
	}
	if s.VolumeBytes > 0 && d.Bytes("volsize") != s.VolumeBytes {
		list = append(list, Setting{Name: "volsize", Value: strconv.FormatInt(s.VolumeBytes, 10)})
	}
	if s.VolumeBytes > 0 && !s.Thin && !s.has("refreservation") && (len(list) > 0 || d.Bytes("refreservation") == 0) {
		list = append(list, Setting{Name: "refreservation", Value: "auto"})
	}
	return list
}

// destroyPartial destroys an unfinished copy, including the snapshot that `zfs receive`
// created.
func (c *Client) destroyPartial(ctx context.Context, part string) error {
	out, err := c.zfs(ctx, []string{"list", "-H", "-o", "name", "-t", "snapshot", "-d", "1", part}, part)
	if err != nil {
		return err
	}
	if snapshots := slices.Collect(strings.Lines(out)); len(snapshots) == 1 {
		if err := c.Destroy(ctx, strings.TrimSuffix(snapshots[0], "\n")); err != nil {
			return err
		}
	}
	return c.destroyIdle(ctx, part)
}
