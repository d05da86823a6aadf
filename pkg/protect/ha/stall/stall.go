// Package stall distinguishes a hung pool from one that is only slow. It changes nothing in the pool, so it also
// works if the pool is full.
package stall

import (
	"context"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

// Result is the condition of a pool.
type Result int

// The results of a probe.
const (
	// Synced means that the pool has stored all earlier writes in time.
	Synced Result = iota
	// Slow means that the disks are working, or that they wait for DRBD.
	Slow
	Hung
)

// heartbeatSectors is the most that multihost=on writes to one disk in a second, even in a hung pool.
const heartbeatSectors = 32

// Probe examines one pool.
type Probe struct {
	Pool string
	// Volumes is the number of DRBD devices, or 0.
	Volumes int
	Execute func(context.Context, run.Cmd) ([]byte, error)
	Root    fs.FS
}

type answer struct {
	out []byte
	err error
}

// zpool runs a command in the background, because no signal ends one that waits for a hung pool.
func (p Probe) zpool(ctx context.Context, args ...string) <-chan answer {
	done := make(chan answer, 1)
	go func() {
		out, err := p.Execute(ctx, run.Cmd{Tool: "zpool", Args: append(args, p.Pool)})
		done <- answer{out, err}
	}()
	return done
}

// Run syncs the pool, and returns within the limit. The pool is hung if the sync does not end, and its
// disks have done no work in the second half of that time. An error does not show a hung pool.
func (p Probe) Run(ctx context.Context, limit time.Duration) (Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	synced, half, end, tick := p.zpool(ctx, "sync"), time.After(limit/2), time.After(limit), time.Tick(time.Second)
	devices := drbd.Devices(p.Volumes)
	var listed <-chan answer
	var before []byte
	for hasWaited := false; ; {
		var err error
		select {
		case a := <-synced:
			return Synced, a.err
		case <-ctx.Done():
			err = ctx.Err()
		case <-tick:
			hasWaited = hasWaited || p.waitsForDRBD()
		case <-half:
			if before, err = fs.ReadFile(p.Root, "proc/diskstats"); p.Volumes == 0 {
				listed = p.zpool(ctx, "list", "-HLPv")
			}
		case a := <-listed:
			devices, err = slices.DeleteFunc(strings.Fields(string(a.out)), func(word string) bool { return !strings.HasPrefix(word, "/dev/") }), a.err
		case <-end:
			after, err := fs.ReadFile(p.Root, "proc/diskstats")
			if err != nil || hasWaited || p.hasWorked(devices, before, after, limit/2) {
				return Slow, err
			}
			return Hung, nil
		}
		if err != nil {
			return Slow, err
		}
	}
}

// waitsForDRBD also covers a hung disk of the other host, because DRBD then disconnects (ko-count in drbd.conf(5)).
func (p Probe) waitsForDRBD() bool {
	if p.Volumes == 0 {
		return false
	}
	r, err := drbd.Read(p.Root, p.Volumes)
	return err != nil || r.IsSuspended()
}

func (p Probe) hasWorked(devices []string, before, after []byte, d time.Duration) bool {
	idle := heartbeatSectors * uint64(d.Seconds())
	return slices.ContainsFunc(devices, func(device string) bool { return sectors(after, device) > sectors(before, device)+idle })
}

// sectors returns the sectors that a device has read and written (Documentation/admin-guide/iostats.rst).
func sectors(diskstats []byte, device string) (sum uint64) {
	for line := range strings.Lines(string(diskstats)) {
		if f := strings.Fields(line); len(f) > 9 && f[2] == path.Base(device) {
			for _, field := range []string{f[5], f[9]} {
				if n, err := strconv.ParseUint(field, 10, 64); err == nil {
					sum += n
				}
			}
		}
	}
	return sum
}
