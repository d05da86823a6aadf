package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// restorePrefix is the name prefix of the volumes in the restore benchmark.
const restorePrefix = "restore"

// restore measures how long a starting daemon takes to restore the exports of many published
// volumes. The baseline is the configfs writes and one `exportfs -r`. Both start without exports
// in the kernel and in mountd's table, but the files in /etc remain.
func (b *bench) restore(ctx context.Context, daemon *realdaemon.Daemon) (row, error) {
	volumes := b.config.restore
	created := volumes
	if b.tarn.encrypted {
		created = min(volumes, templates)
	}
	if _, err := inParallel(ctx, created, 16, func(ctx context.Context, i int) error { return b.published(ctx, i) }); err != nil {
		return row{}, err
	}
	daemon.Kill()
	keys, err := b.multiplyEncrypted(ctx)
	if err != nil {
		return row{}, err
	}
	bare, err := b.newBare("iscsi", restorePrefix)
	if err != nil {
		return row{}, err
	}
	ours, theirs := b.restoreSides(ctx, daemon, bare, keys)
	loseState := func(ctx context.Context) error { return errors.Join(b.loseState(ctx, bare, len(keys)), settle(ctx)) }
	if err := alternate(ctx, b.restarts, 1, loseState, ours, theirs); err != nil {
		return row{}, err
	}
	// The volumes are destroyed with the pool.
	if err := errors.Join(loseState(ctx), removeExportFiles()); err != nil {
		return row{}, err
	}
	return startupRow("restore", "both", 1, volumes, ours.took, theirs.took), nil
}

// restoreSides returns the two ways to restore all exports: starting the daemon, and bare writes.
func (b *bench) restoreSides(ctx context.Context, daemon *realdaemon.Daemon, bare *bare, keys [][]byte) (ours, theirs *side) {
	volumes := b.config.restore
	var start time.Time
	ours = &side{name: "tarn"}
	ours.do = func(context.Context, int) error {
		start = time.Now()
		return inOrder(ctx, daemon.Start, func(ctx context.Context) error { return waitRestored(ctx, volumes) })
	}
	// The daemon becomes ready long after the exports are back. Polling for them would compete with
	// the daemon for the processor, so the time comes from the exports themselves.
	ours.undo = func(context.Context, int) error {
		daemon.Kill()
		end, err := lastExportTime()
		took := &ours.took[len(ours.took)-1]
		fmt.Printf("all exports were back after %.1f s, and the daemon was ready after %.1f s\n", end.Sub(start).Seconds(), took.Seconds())
		*took = end.Sub(start)
		return err
	}
	theirs = &side{name: "bare", do: func(ctx context.Context, _ int) error {
		if err := b.loadKeys(ctx, bare, keys); err != nil {
			return err
		}
		for i := 1; i < volumes; i += 2 {
			if err := bare.targetUp(ctx, i); err != nil {
				return err
			}
		}
		return command(ctx, "exportfs", "-r")
	}}
	return ours, theirs
}

// startupRow compares the times that the daemon and the baseline took for all volumes.
func startupRow(op, protocol string, callers, volumes int, ours, theirs []time.Duration) row {
	p50, bareP50 := percentile(ours, 50), percentile(theirs, 50)
	return row{Op: op, Protocol: protocol, Callers: callers, Volumes: volumes, P50: p50, P99: percentile(ours, 99), BareP50: bareP50,
		Ratio: p50 / bareP50, Throughput: bareP50 / p50, Calls: len(ours)}
}

// protocolOf alternates between NFS and iSCSI.
func protocolOf(i int) string { return []string{"nfs", "iscsi"}[i%2] }

func (b *bench) published(ctx context.Context, i int) error {
	c := b.tarn.claim(b.dir, protocolOf(i), fmt.Sprintf("%s-%d", restorePrefix, i))
	return inOrder(ctx, c.create, c.publish)
}

// restoreTimeout bounds how long a daemon with many volumes may take to get ready.
const restoreTimeout = 15 * time.Minute

// etab is mountd's export table.
const etab = "/var/lib/nfs/etab"

// waitRestored waits until all exports are restored.
func waitRestored(ctx context.Context, volumes int) error {
	wantTargets, wantExports := volumes/2, (volumes+1)/2
	return poller.Wait(ctx, "the exports", poll.Done(func() (bool, error) {
		targets, err := enabledTargets()
		if err != nil {
			return false, err
		}
		table, err := os.ReadFile(etab)
		return targets == wantTargets && bytes.Count(table, []byte("/"+restorePrefix+"-")) == wantExports, err
	}))
}

// enabledTargets counts the enabled iSCSI targets.
func enabledTargets() (n int, err error) {
	files, err := filepath.Glob(configfs + "/iscsi/iqn*/tpgt_1/enable")
	for _, file := range files {
		enabled, readErr := os.ReadFile(file)
		if err = errors.Join(err, readErr); strings.TrimSpace(string(enabled)) == "1" {
			n++
		}
	}
	return n, err
}

// lastExportTime returns when the last NFS export was written or the last LUN was mapped. After
// mapping its LUN, a target needs only one more write.
func lastExportTime() (last time.Time, err error) {
	links, err := filepath.Glob(configfs + "/iscsi/iqn*/tpgt_1/acls/*/lun_1/lun_1")
	if err != nil || len(links) == 0 {
		return last, errors.Join(err, errors.New("no target maps a LUN"))
	}
	for _, path := range append(links, etab) {
		info, err := os.Lstat(path)
		if err != nil {
			return last, err
		}
		if info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last, nil
}

// loseExports removes all exports from the kernel and mountd.
func loseExports(ctx context.Context) error {
	targets, err := filepath.Glob(configfs + "/iscsi/iqn*")
	if err != nil {
		return err
	}
	for _, target := range targets {
		if err := write(target+"/tpgt_1/enable", "0"); err != nil {
			return err
		}
		for _, below := range []string{"/acls/*/lun_1/*", "/acls/*/lun_1", "/acls/*", "/lun/lun_1/*", "/lun/lun_1", "/np/*", ""} {
			if err := removeAll(target + "/tpgt_1" + below); err != nil {
				return err
			}
		}
		if err := os.Remove(target); err != nil {
			return err
		}
	}
	return errors.Join(removeAll(configfs+"/core/iblock_*/*"), removeAll(configfs+"/core/iblock_*"), command(ctx, "exportfs", "-ua"))
}

// removeExportFiles removes the driver's files from /etc/exports.d.
func removeExportFiles() error {
	files, err := filepath.Glob("/etc/exports.d/tarn-*")
	for _, file := range files {
		err = errors.Join(err, os.Remove(file))
	}
	return err
}

// removeAll removes the configfs links and directories that match pattern. The kernel
// removes their attribute files.
func removeAll(pattern string) error {
	paths, err := filepath.Glob(pattern)
	if err != nil {
		return err
	}
	for _, path := range paths {
		info, err := os.Lstat(path)
		if err != nil {
			return err
		}
		if info.Mode().IsRegular() || defaultGroups[filepath.Base(path)] {
			continue
		}
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// defaultGroups are the directories that the kernel creates and removes itself.
var defaultGroups = map[string]bool{"statistics": true, "alua": true, "attrib": true, "param": true, "auth": true, "fabric_statistics": true, "pr": true, "wwn": true, "action": true}
