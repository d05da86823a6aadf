package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// idleConfig holds the sizes of the rows that measure an idle controller.
type idleConfig struct {
	// volumes, snapshots and passes belong to foreignSnapshots.
	volumes, snapshots, passes int
	// These four fields belong to idleMinute.
	poolVolumes, published, minutes int
	minute                          time.Duration
	// filesystems makes idleMinute use no zvols for its unpublished volumes.
	filesystems bool
	// parent is a dataset in which the volumes outlast the run, or "".
	parent string
}

// idleRows measures and prints the selected rows of this file.
func idleRows(ctx context.Context, c config) (all []row, err error) {
	for _, group := range []struct {
		name    string
		measure func(*bench, context.Context) ([]row, error)
	}{{"foreign", (*bench).foreignSnapshots}, {"idle-minute", (*bench).idleMinute}} {
		if !slices.Contains(c.rows, group.name) {
			continue
		}
		if err := inPool(ctx, c, func(b *bench, daemon *realdaemon.Daemon) error {
			daemon.Kill() // these rows start their own controllers
			rows, err := group.measure(b, ctx)
			for _, r := range rows {
				r.print()
			}
			all = append(all, rows...)
			return err
		}); err != nil {
			return nil, fmt.Errorf("%s: %w", group.name, err)
		}
	}
	return all, nil
}

// foreignSnapshots compares two controllers whose parents differ only in the snapshots of another
// tool. It measures their start, an idle reconcile, and a reconcile after the tool has run.
func (b *bench) foreignSnapshots(ctx context.Context) ([]row, error) {
	with, without := b.newController("csi-with", time.Second), b.newController("csi-without", time.Second)
	defer with.Kill()
	defer without.Kill()
	for _, c := range []*controller{with, without} {
		if err := b.populate(ctx, c, b.idle.volumes, 0, protocolOf); err != nil {
			return nil, err
		}
	}
	tool := &snapshotTool{parent: with.parent, volumes: b.idle.volumes}
	if err := tool.fill(ctx, b.idle.snapshots); err != nil {
		return nil, err
	}
	first, second := with.quiet(), without.quiet()
	defer first.Kill()
	defer second.Kill()
	ours, theirs := startSide(first), startSide(second)
	if err := alternate(ctx, b.restarts, 1, settle, ours, theirs); err != nil {
		return nil, err
	}
	rows := []row{startupRow("ready", "both", 1, b.idle.volumes, ours.took, theirs.took)}
	if err := inOrder(ctx, with.warmUp, with.freeze, without.warmUp, without.freeze); err != nil {
		return nil, err
	}
	quiet, err := compareCPU(ctx, "idle-reconcile", b.idle.volumes, b.idle.passes, with.timePass, without.timePass)
	if err != nil {
		return nil, err
	}
	busy, err := compareCPU(ctx, "idle-rotation", b.idle.volumes, b.idle.passes, func(ctx context.Context) (time.Duration, error) {
		if err := inOrder(ctx, tool.take, tool.destroyOldest); err != nil {
			return 0, err
		}
		return with.timePass(ctx)
	}, without.timePass)
	return append(rows, quiet, busy), err
}

// idleMinute compares the minute of an idle controller with one `zfs list` of its volumes.
func (b *bench) idleMinute(ctx context.Context) (rows []row, err error) {
	c := b.newController("csi", b.idle.minute)
	defer func() {
		c.Kill()
		err = errors.Join(err, loseExports(ctx), removeExportFiles())
	}()
	protocol := func(i int) string {
		if i < b.idle.published || !b.idle.filesystems {
			return protocolOf(i)
		}
		return "nfs" // mounted filesystems cost the controller most, and `zfs list` least
	}
	if err := b.populate(ctx, c, b.idle.poolVolumes, b.idle.published, protocol); err != nil {
		return nil, err
	}
	if err := c.warmUp(ctx); err != nil {
		return nil, err
	}
	r, err := compareCPU(ctx, "idle-minute", b.idle.poolVolumes, b.idle.minutes, c.timeInterval, func(ctx context.Context) (time.Duration, error) {
		list := exec.CommandContext(ctx, "zfs", "list", "-r", c.parent)
		if err := list.Run(); err != nil {
			return 0, fmt.Errorf("cannot list %s: %w", c.parent, err)
		}
		// The controller is slower while it shares the CPU's caches with the listing, so skip that minute.
		return list.ProcessState.UserTime() + list.ProcessState.SystemTime(), c.awaitPass(ctx, c.passes()+1)
	})
	return []row{r}, err
}

func idleVolume(i int) string { return fmt.Sprintf("v-%d", i) }

// populate creates the parent of c and the volumes that it lacks, and publishes the first of them.
// The controller runs only meanwhile.
func (b *bench) populate(ctx context.Context, c *controller, volumes, published int, protocol func(int) string) error {
	if err := zfs(ctx, "create", "-p", c.parent); err != nil {
		return err
	}
	out, err := realhost.Output("zfs", "list", "-H", "-o", "name", "-d", "1", c.parent)
	if err != nil {
		return err
	}
	existing := strings.Fields(out)
	d := c.quiet()
	defer d.Kill()
	if err := d.Start(ctx); err != nil {
		return fmt.Errorf("%w: %s", err, d.Log())
	}
	tarn := newDriver(d.Conn())
	_, err = inParallel(ctx, volumes, 16, func(ctx context.Context, i int) error {
		claim := tarn.claim(b.dir, protocol(i), idleVolume(i))
		switch {
		case slices.Contains(existing, filepath.Join(c.parent, idleVolume(i))):
			return nil
		case i < published:
			return inOrder(ctx, claim.create, claim.publish)
		}
		return claim.create(ctx)
	})
	return errors.Join(err, settle(ctx))
}
