package verify

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// The layout of a device in blocks (include/sys/vdev_impl.h). ZFS need not write the padding of a label.
const (
	labelBlocks    = 256 << 10 / blockBytes
	paddingBlocks  = 16 << 10 / blockBytes
	firstDataBlock = 4 << 20 / blockBytes
)

const (
	zdbAttempts = 3
	zdbTimeout  = time.Hour
)

// usage describes the blocks of a device at one time. Blocks that ZFS allocates later need no
// comparison, because DRBD writes them to both hosts.
type usage struct {
	allocated blockSet
	// intentLog holds blocks that ZFS allocates ahead of time, and may never write.
	intentLog blockSet
	// known is false if allocated holds all blocks, because zdb failed.
	known bool
}

func (u usage) mayHoldData(block int64) bool {
	return u.allocated.has(block) && !u.intentLog.has(block)
}

// readUsage retries, because zdb fails if the pool overwrites a block that zdb still needs.
func (v Verifier) readUsage(ctx context.Context, devices []device, minor int, blocks int64) (usage, error) {
	var best usage
	for range zdbAttempts {
		u, err := v.runZDB(ctx, devices, minor, blocks)
		if err == nil || ctx.Err() != nil {
			return u, ctx.Err()
		}
		v.logf("Cannot list the used blocks: %v", err)
		if u.known { // only intent logs are missing
			best = u
		}
	}
	if !best.known {
		v.logf("All blocks of drbd%d are compared, so a difference need not be damage.", minor)
		best.allocated = newBlockSet(blocks)
		best.allocated.set(span{0, blocks}, true)
	}
	return best, nil
}

// runZDB reads the disks below DRBD, because an open DRBD device would block a move.
func (v Verifier) runZDB(ctx context.Context, devices []device, minor int, blocks int64) (usage, error) {
	ctx, cancel := context.WithTimeout(ctx, zdbTimeout)
	defer cancel()
	args := []string{"-e", "-L", "-mmmm", "-iiiii"}
	for _, d := range devices {
		args = append(args, "-p", d.disk)
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		return usage{}, err
	}
	ended := make(chan error, 1)
	go func() {
		_, err := v.Runner.Run(ctx, run.Cmd{Tool: "zdb", Args: append(args, v.Pool), OutputFile: writer})
		ended <- errors.Join(err, writer.Close())
	}()
	// The setup makes a vdev of each pair of devices.
	u, err := parseUsage(reader, int64(minor/2), int64(len(devices)+1)/2, blocks)
	_, drainErr := io.Copy(io.Discard, reader)
	return u, errors.Join(<-ended, err, drainErr, reader.Close())
}
