package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// reboot measures how long a node takes to stage and publish many formatted iSCSI volumes at once.
// The node has no sessions, no records and a daemon that has just become ready. The baseline mounts
// the same disks with one loop for each.
func (b *bench) reboot(ctx context.Context, daemon *realdaemon.Daemon) (_ row, err error) {
	claims, err := b.formattedVolumes(ctx)
	if err != nil {
		return row{}, err
	}
	disks := make([]disk, len(claims))
	for i, c := range claims {
		if disks[i], err = diskOf(c); err != nil {
			return row{}, err
		}
	}
	if err := addInterface(ctx, claims[0].publishContext[volume.KeyInitiator]); err != nil {
		return row{}, err
	}
	defer func() { err = errors.Join(err, removeInterface(ctx)) }()

	// The daemon runs only in its own turns, because it would log out of the baseline's sessions.
	daemon.Kill()
	var ours, theirs []time.Duration
	tarn := func(ctx context.Context) error {
		if err := daemon.Start(ctx); err != nil {
			return err
		}
		defer daemon.Kill()
		*b.tarn = *newDriver(daemon.Conn()) // the claims share this client
		took, err := startAndStop(ctx, claims,
			func(ctx context.Context, i int) error { return inOrder(ctx, claims[i].stage, claims[i].nodePublish) },
			func(ctx context.Context, i int) error {
				return inOrder(ctx, claims[i].nodeUnpublish, claims[i].unstage)
			})
		ours = append(ours, took)
		return err
	}
	bare := func(ctx context.Context) error {
		took, err := startAndStop(ctx, claims,
			func(ctx context.Context, i int) error { return disks[i].stageAndBind(ctx, claims[i].targetPath()) },
			func(ctx context.Context, i int) error {
				return errors.Join(unix.Unmount(claims[i].targetPath(), 0), os.Remove(claims[i].targetPath()), disks[i].unstage(ctx))
			})
		theirs = append(theirs, took)
		return err
	}
	for round := range b.reboots {
		if err := inOrder(ctx, inTurn(round, bare, tarn)...); err != nil {
			return row{}, err
		}
	}
	// The volumes are destroyed with the pool.
	return startupRow("reboot", "iscsi", len(claims), len(claims), ours, theirs), loseExports(ctx)
}

// formattedVolumes returns published volumes that have a filesystem. They are clones of one volume,
// because cloning is much faster than staging.
func (b *bench) formattedVolumes(ctx context.Context) ([]*claim, error) {
	source := b.tarn.claim(b.dir, "iscsi", "source")
	if err := inOrder(ctx, source.create, source.publish, source.stage, source.unstage, source.unpublish, source.snapshot); err != nil {
		return nil, err
	}
	claims := make([]*claim, b.rebootVolumes)
	_, err := inParallel(ctx, len(claims), 4, func(ctx context.Context, i int) (err error) {
		c := b.tarn.claim(b.dir, "iscsi", fmt.Sprintf("reboot-%d", i))
		claims[i] = c
		if c.volume, err = c.createVolume(ctx, c.name, source.snapshotID); err != nil {
			return err
		}
		return c.publish(ctx)
	})
	return claims, err
}

// diskOf returns the disk of a published volume, with the credentials of the target's ACL.
func diskOf(c *claim) (disk, error) {
	d := disk{iqn: c.publishContext[volume.KeyIQN], dir: c.stagingPath()}
	auth := filepath.Join(configfs, "iscsi", d.iqn, "tpgt_1/acls", c.publishContext[volume.KeyInitiator], "auth")
	for name, value := range map[string]*string{"userid": &d.user, "password": &d.password, "userid_mutual": &d.mutualUser, "password_mutual": &d.mutualPassword} {
		text, err := os.ReadFile(filepath.Join(auth, name))
		if err != nil {
			return disk{}, err
		}
		*value = strings.TrimSpace(string(text))
	}
	return d, nil
}

func (d disk) stageAndBind(ctx context.Context, target string) error {
	if err := errors.Join(d.stage(ctx, false), os.Mkdir(target, 0o755)); err != nil {
		return err
	}
	return command(ctx, "mount", "--bind", d.dir, target)
}

// startAndStop starts all volumes at once, verifies their mounts and stops them. It returns the time
// until the last volume had started.
func startAndStop(ctx context.Context, claims []*claim, start, stop func(context.Context, int) error) (time.Duration, error) {
	if err := settle(ctx); err != nil {
		return 0, err
	}
	began := time.Now()
	if _, err := inParallel(ctx, len(claims), len(claims), start); err != nil {
		return 0, err
	}
	took := time.Since(began)
	for _, c := range claims {
		if err := c.checkMounted(); err != nil {
			return 0, err
		}
	}
	_, err := inParallel(ctx, len(claims), 4, stop)
	return took, err
}
