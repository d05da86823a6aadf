package node

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Directory looks up the current host of each pool. It is implemented by *follow.Table and *subscribe.Pools.
type Directory interface {
	// Follows reports whether the volumes of a pool follow it. The other methods are only for such pools.
	Follows(pool string) bool
	// Locate returns at least one address of a pool. If no directory server has reported the
	// pool, it falls back to published, the addresses from the publish context. It returns
	// fault.Unavailable if no host serves the pool. After a success, the pool counts as in use
	// until Release.
	Locate(ctx context.Context, pool, protocol string, published []netip.AddrPort) ([]netip.AddrPort, error)
	// Release ends the use that Locate began. By then, IsStaged must cover the staged volume.
	Release(pool string)
	// Condition returns the problem with a pool's location, or false if there is no problem.
	Condition(pool, protocol string) (volume.Condition, bool)
}

func (s *Service) follows(pool string) bool { return s.directory != nil && s.directory.Follows(pool) }

// route sets Target.Pool before a volume is attached, so that the volume follows its pool to
// other hosts. It also replaces the target's addresses with the pool's current ones. The
// addresses in the publish context can be outdated, because the orchestrator does not update
// the context when a pool moves.
func (s *Service) route(ctx context.Context, stage *stageOp) error {
	stage.Target.Pool = ""
	if s.directory == nil || stage.Target.IsLocal() {
		return nil
	}
	if stage.Kind() == volume.Disk && s.attachers[stage.Protocol].Reachable(ctx, stage.Target) == nil {
		return s.keepRoute(stage)
	}
	published := publishedAddresses(stage.Target)
	if len(published) == 0 || !s.follows(stage.Pool()) {
		return nil
	}
	id, err := volume.ParseID(stage.VolumeID)
	if err != nil {
		return err
	}
	current, err := s.directory.Locate(ctx, id.Pool, stage.Protocol, published)
	if err != nil {
		return err
	}
	stage.Target.Pool, stage.located = id.Pool, true
	if err := s.setGeneration(stage, current); err != nil {
		return err
	}
	if stage.Kind() == volume.Filesystem {
		stage.Target.Server = current[0].Addr().String()
		return nil
	}
	stage.Target.Portals = nil
	for _, a := range current {
		stage.Target.Portals = append(stage.Target.Portals, a.String())
	}
	return nil
}

// keepRoute copies Target.Pool from the volume's stage records. It is for a volume that already
// has an iSCSI session, which Attach will reuse. A session cannot switch between connecting
// directly and following its pool.
func (s *Service) keepRoute(stage *stageOp) error {
	records, err := s.records.ListStages(stage.VolumeID)
	for _, r := range records {
		stage.Target.Pool = cmp.Or(stage.Target.Pool, r.Target.Pool)
	}
	return err
}

// IsStaged reports whether a volume of the pool is mounted or has an iSCSI session. A stage record
// alone does not count, because records survive a reboot.
func (s *Service) IsStaged(ctx context.Context, pool string) (bool, error) {
	records, err := s.records.ListStages("")
	if err != nil {
		return false, err
	}
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return false, err
	}
	for _, r := range records {
		if r.Pool() != pool {
			continue
		}
		if slices.ContainsFunc(table, func(i mount.Info) bool { return s.isVolumeMount(i, r) }) {
			return true, nil
		}
		if a := s.attacherOf(r); r.Kind() == volume.Disk && a != nil && !errors.Is(a.Reachable(ctx, r.Target), fault.Precondition) {
			return true, nil
		}
	}
	return false, nil
}

// CheckMovable returns fault.Precondition if a staged volume of the pool connects
// directly to its storage host. A move of the pool would break that volume.
func (s *Service) CheckMovable(ctx context.Context, pool string) error {
	records, err := s.records.ListStages("")
	if err != nil {
		return err
	}
	var direct []string
	for _, r := range records {
		if r.Target.Pool != "" || r.Pool() != pool {
			continue
		}
		if active, err := s.isStageActive(ctx, r); err != nil {
			return err
		} else if active {
			direct = append(direct, r.VolumeID)
		}
	}
	if len(direct) == 0 {
		return nil
	}
	return fault.New(fault.Precondition, "these volumes connect directly to the storage host and cannot follow their pool: %s: run `tarn check` on the node, and stop their pods, so that the volumes are staged again",
		volume.ShortList(slices.Compact(direct)))
}

// locationHealth adds a condition for each problem with the location of the volumes' pools.
func (s *Service) locationHealth(list *conditions, staged []*stagerecord.Stage) {
	staged = slices.DeleteFunc(slices.Clone(staged), func(r *stagerecord.Stage) bool { return !s.follows(r.Pool()) || r.Target.IsLocal() })
	s.forwardingHealth(list, staged)
	seen := map[volume.Condition]bool{}
	for _, r := range staged {
		if c, abnormal := s.directory.Condition(r.Pool(), r.Protocol); abnormal && !seen[c] {
			seen[c] = true
			list.add(c.Severity, c.Reason, "%s", c.Message)
		}
	}
}

// publishedAddresses returns the IP addresses in a target. It skips host names, which only a
// handwritten publish context contains.
func publishedAddresses(t attach.Target) []netip.AddrPort {
	var list []netip.AddrPort
	if a, err := netip.ParseAddr(t.Server); err == nil {
		list = append(list, netip.AddrPortFrom(a, volume.DefaultNFSPort))
	}
	for _, portal := range t.Portals {
		host, port, _ := volume.SplitPortal(portal)
		if a, err := netip.ParseAddr(host); err == nil {
			list = append(list, netip.AddrPortFrom(a, uint16(port)))
		}
	}
	return list
}
