package hasetup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
)

const (
	cacheUnit   = "tarn-ha-cache.service"
	verifyTimer = "tarn-ha-verify.timer"
	// trimProperty selects a pool for Debian's monthly job, which otherwise trims only pools on NVMe devices.
	trimProperty = "org.debian:periodic-trim"
)

func (s *setup) disablesCaches() bool { return !s.SharedDisks && !s.Self.ProtectedCache }

// cacheSteps returns the first steps. DRBD confirms a write before the other host has flushed it
// (receive_Barrier in drivers/block/drbd/drbd_receiver.c), so a volatile cache loses acknowledged writes.
// Such a cache stops only a new host, because a running cluster is better off with the remaining steps.
func (s *setup) cacheSteps() []step {
	if !s.disablesCaches() {
		if s.exists(unitDir + cacheUnit) {
			return []step{s.command("systemctl", "disable", "--now", cacheUnit)}
		}
		return nil
	}
	return []step{{"Turn off the write cache of each disk.", func(context.Context) (err error) {
		for _, disk := range s.Self.Disks {
			_, diskErr := s.disableCache(disk)
			err = errors.Join(err, diskErr)
		}
		if err == nil {
			return nil
		}
		err = fmt.Errorf("a power loss could lose acknowledged writes: %w: use other disks, or set `protectedCache: true` for %s if their caches survive a power loss", err, s.Self.Name)
		if s.isMember() {
			_, err = fmt.Fprintln(s.out, "Warning:", err)
		}
		return err
	}}}
}

// upkeepUnits returns the units that only replicated disks need.
func (s *setup) upkeepUnits() []string {
	switch {
	case s.SharedDisks:
		return nil
	case s.disablesCaches():
		return []string{cacheUnit, verifyTimer}
	}
	return []string{verifyTimer}
}

// upkeepSteps returns the steps that apply new settings to a running cluster.
func (s *setup) upkeepSteps() (steps []step, _ error) {
	if s.SharedDisks || !s.isMember() {
		return nil, nil
	}
	if s.disablesCaches() && slices.Contains(s.rewritten, cacheUnit) {
		steps = append(steps, s.command("systemctl", "restart", cacheUnit))
	}
	volumes, err := drbd.Read(os.DirFS(s.root), s.Volumes())
	if err == nil && !volumes.IsDown() && (s.Joined || slices.Contains(s.rewritten, "drbd.res")) {
		steps = append(steps, step{"Apply DRBD's options.", s.applyOptions})
	}
	if err == nil && volumes.IsPromoted() && ha.HasPool(os.DirFS(s.root), s.Pool) {
		steps = append(steps, step{"Enable the monthly trim, unless " + trimProperty + " is set.", s.enableTrim})
	}
	return steps, err
}

// applyOptions changes nothing if DRBD would also attach or detach a disk, or drop its connection.
func (s *setup) applyOptions(ctx context.Context) error {
	plan, err := s.output(ctx, "drbdadm", s.Layout().Args("--dry-run", "adjust", s.resources())...)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(strings.Fields(plan), func(word string) bool { return word == "attach" || word == "detach" || word == "disconnect" }) {
		_, err = fmt.Fprintln(s.out, "A disk or an address has changed, so DRBD's options apply at its next start.")
		return err
	}
	return s.adjust(ctx)
}

func (s *setup) enableTrim(ctx context.Context) error {
	value, err := s.output(ctx, "zfs", "get", "-Ho", "value", trimProperty, s.Pool)
	if err != nil || strings.TrimSpace(value) != "-" {
		return err
	}
	return s.do(ctx, "zfs", "set", trimProperty+"=enable", s.Pool)
}
