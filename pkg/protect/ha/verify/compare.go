package verify

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// spanBlocks limits the time between finding damage and repairing it. After a failover in that
// time, DRBD would copy the marked blocks from the damaged copy to the good one.
const spanBlocks = 1 << 30 / blockBytes

// Tests lower these limits.
var (
	// maxMarkedBytes limits the unused blocks in one repair, during which the standby cannot take over.
	maxMarkedBytes int64 = 1 << 30
	// gapBlocks is the least unused space that is faster to skip than to compare.
	gapBlocks int64 = 32 << 20 / blockBytes
)

var (
	// spanEnd polls faster than DRBD reconnects, because a lost connection also ends a comparison.
	spanEnd     = wait{"DRBD's comparison", 200 * time.Millisecond, 2 * time.Hour}
	bitmapWrite = wait{"DRBD to write its bitmap", time.Second, time.Minute}
)

// comparison compares and repairs one device. The active copy must be clean.
type comparison struct {
	Verifier
	device
	bitmap bitmap
	usage  usage
	record *Record
}

func (v Verifier) compare(ctx context.Context, all []device, d device, r *Record) (err error) {
	if v.open == nil {
		v.open = openDisk
	}
	file, err := v.open(d.disk)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	c := comparison{Verifier: v, device: d, record: r}
	if c.bitmap, err = findBitmap(file); err != nil {
		return fmt.Errorf("%s: %w", d.disk, err)
	}
	v.logf("Comparing drbd%d with the copy on %s.", d.minor, v.Peer)
	if c.usage, err = v.readUsage(ctx, all, d.minor, c.bitmap.blocks); err != nil {
		return err
	}
	err = c.checkSpans(ctx)
	// Marks must not outlast the run. A lost connection fails both steps with the same error.
	if repairErr := v.repair(ctx, d); fmt.Sprint(repairErr) != fmt.Sprint(err) {
		err = errors.Join(err, repairErr)
	}
	return err
}

func (c comparison) checkSpans(ctx context.Context) error {
	logged := time.Now()
	for s := range c.usage.allocated.spans(spanBlocks, gapBlocks) {
		if err := c.check(ctx, s); err != nil {
			return err
		}
		if time.Since(logged) >= time.Minute {
			logged = time.Now()
			c.logf("The comparison has reached %d%% of drbd%d.", 100*s.end/c.bitmap.blocks, c.minor)
		}
	}
	return nil
}

// check compares a span, repairs its damage, and confirms the repair.
func (c comparison) check(ctx context.Context, s span) error {
	found, err := c.differences(ctx, s)
	c.record.UnusedBytes += found.unusedBytes
	switch {
	case err != nil:
		return err
	case found.usedBytes == 0 && found.markedBytes < maxMarkedBytes:
		return nil
	case found.usedBytes == 0:
		return c.repair(ctx, c.device)
	case c.usage.known:
		c.logf("The copy on %s has %d KiB of damaged blocks in drbd%d.", c.Peer, found.usedBytes>>10, c.minor)
		c.record.DamagedBytes += found.usedBytes
		c.record.Result = StandbyDamaged
	default:
		c.record.UnknownBytes += found.usedBytes
	}
	if err := c.repair(ctx, c.device); err != nil {
		return err
	}
	if found, err = c.differences(ctx, s); err != nil {
		return err
	}
	if found.usedBytes > 0 {
		c.record.Result = StandbyDamaged
		return fmt.Errorf("drbd%d still differs after a repair: replace its disk on %s", c.minor, c.Peer)
	}
	c.record.Result = ""
	return nil
}

// finding holds the sizes of the differences in a span, and of all marked blocks of the device.
type finding struct{ usedBytes, unusedBytes, markedBytes int64 }

func (c comparison) differences(ctx context.Context, s span) (f finding, err error) {
	before, err := c.awaitComparison(ctx)
	if err != nil {
		return f, err
	}
	const sectors = blockBytes / sectorBytes
	err = c.do(ctx, "drbdsetup", "verify", fmt.Sprint(c.minor), fmt.Sprintf("--start=%ds", s.start*sectors), fmt.Sprintf("--stop=%ds", s.end*sectors))
	if err != nil {
		return f, err
	}
	if f.markedBytes, err = c.awaitComparison(ctx); err != nil || f.markedBytes == 0 {
		return f, err
	}
	var marked []int64
	err = bitmapWrite.until(ctx, func() (done bool, err error) {
		// DRBD can compare one block too many (make_ov_request in drbd_worker.c).
		marked, err = c.bitmap.marked(span{s.start, s.end + 1})
		return int64(len(marked))*blockBytes >= f.markedBytes-before, err
	})
	for _, block := range marked {
		switch {
		case block == s.end: // if it is in use, it belongs to the next span
		case c.usage.mayHoldData(block):
			f.usedBytes += blockBytes
		default:
			f.unusedBytes += blockBytes
		}
	}
	return f, err
}

// awaitComparison waits until the device is idle, and returns the size of its marked blocks.
func (c comparison) awaitComparison(ctx context.Context) (markedBytes int64, err error) {
	err = spanEnd.until(ctx, func() (bool, error) {
		state, err := c.redundant()
		if err != nil {
			return false, err
		}
		markedBytes = state[c.minor].OutOfSyncBytes
		return state[c.minor].Connection == connected, nil
	})
	return markedBytes, err
}
