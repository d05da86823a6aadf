package diskagent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

const (
	// labelBytes covers the configuration in the first label of a disk (vdev_label_t in include/sys/vdev_impl.h).
	labelBytes = 128 << 10
	// pathPair is a string named "path" in XDR. Its length follows in lengthBytes, and then its text.
	pathPair    = "\x00\x00\x00\x04path\x00\x00\x00\x09\x00\x00\x00\x01"
	lengthBytes = 4
)

// checkLabels refuses disks that were imported without DRBD, which would still call them current. ZFS
// records in each label the paths from which it last imported the pool.
func (a Agent) checkLabels(ctx context.Context, r drbd.Resource) error {
	out, err := a.Execute(ctx, run.Cmd{Tool: "drbdadm", Args: a.layout.Args("sh-ll-dev", "all")})
	if err != nil {
		return err
	}
	disks := strings.Fields(string(out))
	if len(disks) != len(r) {
		return fmt.Errorf("%s has %d disks instead of %d: run `tarn ha setup` again", drbd.SplitFile, len(disks), len(r))
	}
	for minor, disk := range disks {
		if r[minor].Disk != drbd.Down {
			continue
		}
		f, err := a.Root.Open(strings.TrimPrefix(disk, "/"))
		if err != nil {
			return err
		}
		label, err := io.ReadAll(io.LimitReader(f, labelBytes))
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		if hasBarePath(label) {
			return errors.New(`the pool was imported without DRBD: see "Undo an import without DRBD" in docs/high-availability.md`)
		}
	}
	return nil
}

func hasBarePath(label []byte) bool {
	for _, rest := range bytes.Split(label, []byte(pathPair))[1:] {
		if len(rest) > lengthBytes && !bytes.HasPrefix(rest[lengthBytes:], []byte("/dev/drbd")) {
			return true
		}
	}
	return false
}
