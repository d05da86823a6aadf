package move

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// removeWorkers is the number of exports that a drain removes concurrently. It is high, because
	// one edit of etab removes all waiting NFS exports.
	removeWorkers = 1024
	// releaseWorkers is the number of volumes that a drain unmounts concurrently.
	releaseWorkers = 32
	// stageTime is how long a drain waits for a node with a new publication, which subscribes when it stages the volume.
	stageTime = 5 * time.Second
)

// Followers are the nodes that subscribe to this host's directory.
type Followers interface {
	// Missing waits until the given nodes subscribe to a pool or ctx ends, and returns those that do not.
	Missing(ctx context.Context, pool string, nodes []string) []string
	// Await sends the current pool reports to the subscribed nodes. It waits until every
	// subscriber has acknowledged the state of the pool. The given nodes must be among the
	// subscribers.
	Await(ctx context.Context, pool string, nodes []string) error
}

// DrainRequest holds the arguments of Drain.
type DrainRequest struct {
	// Pool is the name of a configured pool or of its ZFS pool.
	Pool string `json:"pool"`
	// Timeout limits the wait for running calls, and then the wait for the nodes.
	Timeout time.Duration `json:"timeout"`
	// Force continues the drain even if some nodes do not acknowledge it, or if some keys could not
	// be loaded again. It also kills the users of local volumes.
	Force bool `json:"force,omitempty"`

	// isHandover is true if the ZFS pool stays imported, and so keeps its loaded keys.
	isHandover bool
}

// DrainResult describes the pools that a drain affected.
type DrainResult struct {
	// Zpool is the ZFS pool, and Pools are the configured pools in it.
	Zpool string   `json:"zpool"`
	Pools []string `json:"pools"`
	// HasSecrets is true if this host stores CHAP credentials that the pool's next host needs.
	HasSecrets bool `json:"hasSecrets,omitempty"`
	// HasFailover is true if only Pacemaker may export and import the pool.
	HasFailover bool `json:"hasFailover,omitempty"`
}

// Drain prepares a ZFS pool for `zpool export` while nodes use its volumes. It waits for running
// calls, makes the nodes pause their I/O, and removes the exports. If a call or a node takes too
// long, the pool stays in service. After any later failure, the pool stays drained and a retry
// continues the work.
func (m *Mover) Drain(ctx context.Context, r DrainRequest, nodes Followers, progress func(string)) (DrainResult, error) {
	return m.withZpool(ctx, r.Pool, func(ctx context.Context, found DrainResult, pools []*pool.Pool) error {
		records, err := m.pause(ctx, r, found, pools, nodes, progress)
		if err != nil {
			return err
		}
		if err := m.release(ctx, pools, records); err != nil {
			return fmt.Errorf("%w; the nodes still wait: repeat the command, or run it with --undo", err)
		}
		m.cfg.Log.WithField("zpool", found.Zpool).Info("drained the pool")
		return nil
	})
}

// pause runs the steps of a drain that precede the removal of the exports, and returns the volumes.
func (m *Mover) pause(ctx context.Context, r DrainRequest, found DrainResult, pools []*pool.Pool, nodes Followers, progress func(string)) ([]*record.Volume, error) {
	fresh := slices.DeleteFunc(slices.Clone(pools), func(p *pool.Pool) bool { return p.ImportState().Drained })
	if err := m.checkKeysCanMove(ctx, fresh, r, progress); err != nil {
		return nil, fmt.Errorf("%w; the pool was not drained", err)
	}
	for _, p := range fresh {
		if err := m.checkNoLocalUse(ctx, r, p, nil); err != nil {
			return nil, fmt.Errorf("%w; the pool was not drained", err)
		}
		p.ReadGUID(ctx)
	}
	records, err := m.quiesce(ctx, r, found, nodes, progress)
	if err != nil {
		if len(fresh) == len(pools) {
			err = fmt.Errorf("%w; the pool was not drained", err)
		}
		return nil, errors.Join(err, m.pools.AdmitCalls(fresh))
	}
	progress("removing the exports")
	return records, nil
}

// checkNoLocalUse refuses a pool with local pods, unless the drain may kill them. Readers prevent only an export of the ZFS pool.
func (m *Mover) checkNoLocalUse(ctx context.Context, r DrainRequest, p *pool.Pool, records []*record.Volume) error {
	if r.Force {
		return nil
	}
	if err := m.publisher.Local().CheckMovable(ctx, p, records); err != nil || r.isHandover {
		return err
	}
	return m.publisher.Local().CheckNoReaders(ctx, p, records)
}

// UndoDrain returns a drained pool to service. The next reconcile restores its exports.
func (m *Mover) UndoDrain(ctx context.Context, name string) (DrainResult, error) {
	return m.withZpool(ctx, name, func(_ context.Context, _ DrainResult, pools []*pool.Pool) error { return m.pools.AdmitCalls(pools) })
}

// withZpool calls fn with all configured pools that are in the same ZFS pool as the named pool,
// because they can only move together. No other drain of that ZFS pool runs meanwhile.
func (m *Mover) withZpool(ctx context.Context, name string, fn func(context.Context, DrainResult, []*pool.Pool) error) (DrainResult, error) {
	found := DrainResult{Zpool: name}
	if p := m.pools.Find(name); p != nil {
		found.Zpool = zfs.PoolOf(p.Parent)
	}
	if m.cfg.Movable == nil {
		return found, fault.New(fault.Precondition, "nodes cannot follow a pool of this host, because it has no list of hosts: describe it in hosts")
	}
	var pools []*pool.Pool
	var standby error
	for _, p := range m.pools.All() {
		if zfs.PoolOf(p.Parent) != found.Zpool {
			continue
		}
		switch st := p.Locate(); {
		case st.Role.IsStandby:
			standby = st.AwayError(p.Name)
			continue
		case st.IsAbsent():
			return found, st.AwayError(p.Name)
		case st.ImportID == "":
			return found, fault.New(fault.Unavailable, "cannot tell whether pool %q is on this host: see the daemon's log", p.Name)
		}
		pools, found.Pools = append(pools, p), append(found.Pools, p.Name)
		found.HasFailover = p.Failover != nil
		found.HasSecrets = found.HasSecrets || p.CHAP == volume.CHAPSecrets && m.publisher.UsesCredentials()
	}
	if len(pools) == 0 {
		return found, cmp.Or(standby, fault.New(fault.NotFound, "no pool %q is configured: use one of %s", name, strings.Join(m.pools.Names(), ", ")))
	}
	return found, m.pools.Exclusive("drain", "drain "+found.Zpool).Do(ctx, func(ctx context.Context) error { return fn(ctx, found, pools) })
}

// checkKeysCanMove returns an error if `zpool export` could discard the last usable copy of a key.
// If the drain is forced, it only warns.
func (m *Mover) checkKeysCanMove(ctx context.Context, pools []*pool.Pool, r DrainRequest, progress func(string)) error {
	for _, p := range pools {
		if err := p.Err(); err != nil {
			return err
		}
		last, err := m.keys.LastKeyCopies(ctx, p)
		switch {
		case len(last.Certain) > 0:
			err = fault.New(fault.Precondition, "no host could unlock these volumes after the move: %s; see `tarn keys verify`, and rescue them with `tarn keys rekey`", volume.ShortList(last.Certain))
		case len(last.Possible) > 0 && !r.isHandover:
			err = fault.New(fault.Unavailable, "the KMS of these volumes is unavailable, so this host may have the last copy of their keys: %s; repair the KMS that `tarn keys status` names", volume.ShortList(last.Possible))
		}
		if err != nil && !r.Force {
			return fmt.Errorf("%w, or risk their data with --force", err)
		}
		if err != nil {
			progress("warning: " + err.Error())
		}
	}
	return nil
}

// quiesce waits for the running calls of the pools, marks the pools as drained, and waits for
// the nodes to pause their I/O. It returns the volumes of the pools.
func (m *Mover) quiesce(ctx context.Context, r DrainRequest, found DrainResult, nodes Followers, progress func(string)) ([]*record.Volume, error) {
	progress("waiting for running calls")
	users := map[string][]string{} // by pool
	var records []*record.Volume
	for _, name := range found.Pools {
		list, err := m.closePool(ctx, m.pools.Find(name), r.Timeout)
		if err != nil {
			return nil, err
		}
		if err := m.checkNoLocalUse(ctx, r, m.pools.Find(name), list); err != nil {
			return nil, err
		}
		records = append(records, list...)
		if users[name], err = subscribedUsers(ctx, r, name, list, nodes, progress); err != nil {
			return nil, err
		}
	}
	for _, name := range found.Pools {
		if err := m.pools.Find(name).MarkDrained(); err != nil {
			return nil, err
		}
	}
	progress("waiting for the nodes to hold their I/O")
	wait, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	for _, name := range found.Pools {
		if err := nodes.Await(wait, name, users[name]); err != nil {
			if !r.Force || ctx.Err() != nil {
				return nil, fault.New(fault.Unavailable, "%w; check Tarn there, or accept I/O errors on these nodes with --force", err)
			}
			progress("warning: " + err.Error())
		}
	}
	return records, nil
}

// subscribedUsers returns the nodes to which the volumes of a pool are published. A node that does not
// subscribe to the pool is an error, unless the drain is forced.
func subscribedUsers(ctx context.Context, r DrainRequest, name string, volumes []*record.Volume, nodes Followers, progress func(string)) ([]string, error) {
	var users []string
	for _, rec := range volumes {
		users = append(users, rec.NetworkNodes()...)
	}
	users = slices.Compact(slices.Sorted(slices.Values(users)))
	wait, cancel := context.WithTimeout(ctx, min(stageTime, r.Timeout))
	defer cancel()
	if r.Force {
		cancel() // a dead node must not delay a failover
	}
	missing := nodes.Missing(wait, name, users)
	if len(missing) == 0 {
		return users, nil
	}
	problem := "these nodes use the pool, but do not subscribe to this host's directory: " + volume.ShortList(missing)
	if !r.Force {
		return nil, fault.New(fault.Precondition, "%s; let their pods start, check Tarn and its list of hosts there, or accept I/O errors on these nodes with --force", problem)
	}
	progress("warning: " + problem)
	return slices.DeleteFunc(users, func(n string) bool { return slices.Contains(missing, n) }), nil
}

// closePool refuses new calls, waits for the running calls and lists the volumes.
func (m *Mover) closePool(ctx context.Context, p *pool.Pool, timeout time.Duration) ([]*record.Volume, error) {
	if err := p.Err(); err != nil && !p.ImportState().Drained {
		return nil, err
	}
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := p.StopCalls(wait); err != nil {
		return nil, fault.New(fault.Busy, "%w; try again later, or with a longer --timeout", err)
	}
	ctx, cancel = context.WithTimeout(ctx, m.pools.ListTimeout(p.Name))
	defer cancel()
	return p.ListVolumes(ctx)
}

// release removes the exports and mounts that keep the ZFS pool busy. The publications stay
// recorded, so that the next host creates the same exports.
func (m *Mover) release(ctx context.Context, pools []*pool.Pool, records []*record.Volume) error {
	ctx, cancel := context.WithTimeout(ctx, pool.MaxListFactor*m.cfg.Operation)
	defer cancel()
	mounts, err := m.cfg.Host.Mounts(ctx)
	if err != nil {
		return err
	}
	dirs, sources, uuids := map[*record.Volume]string{}, map[string]bool{}, map[string]bool{}
	for _, r := range records {
		if dir, mounted := mounts[r.Dataset.Name]; mounted {
			dirs[r], sources[dir] = dir, true
		}
		sources[r.ZvolLink()] = true
		// A damaged or unpublished volume can have the same UUID as a volume in another pool. Ignore
		// such a UUID, so that the other volume keeps its export.
		if r.Err == nil && len(r.Publications) > 0 {
			uuids[r.ExportID] = true
		}
	}
	var evictions errgroup.Group
	for _, p := range pools {
		p.MarkUnserved()
		evictions.Go(func() error { return m.publisher.Local().EvictAll(ctx, p, records) })
	}
	for _, protocol := range m.publisher.Protocols() {
		if err := m.removeExports(ctx, pools, protocol, func(st export.Status) bool { return !sources[st.Source] && !uuids[st.UUID] }); err != nil {
			return errors.Join(err, evictions.Wait())
		}
	}
	if err := evictions.Wait(); err != nil {
		return err
	}
	if len(dirs) > 0 {
		if err := m.cfg.Movable.ReleasePool(ctx, slices.Collect(maps.Values(dirs))); err != nil {
			return err
		}
	}
	var group errgroup.Group
	group.SetLimit(releaseWorkers)
	for _, r := range records {
		if r.Dataset.Type() == zfs.Volume {
			group.Go(func() error { return m.releaseZvol(ctx, r) })
		} else if dirs[r] != "" {
			group.Go(func() error { return m.pools.Unmount(ctx, r) })
		}
	}
	return InUse(group.Wait())
}

// removeExports removes the exports of one protocol behind the closed gates of the pools.
func (m *Mover) removeExports(ctx context.Context, pools []*pool.Pool, protocol string, keep func(export.Status) bool) error {
	e := m.cfg.Exporters[protocol]
	list, err := e.List(ctx)
	if list = slices.DeleteFunc(list, keep); err != nil || len(list) == 0 {
		return err
	}
	for _, p := range pools {
		gateErr := m.publisher.CloseGate(ctx, p, protocol)
		// A standby must lose its exports in any case, because writes to it would be lost.
		if err = errors.Join(err, gateErr); err != nil && !p.ImportState().Role.IsStandby {
			return err
		}
	}
	var group errgroup.Group
	group.SetLimit(removeWorkers)
	for _, st := range list {
		// Remove closes the sessions of a target before its LUN vanishes. A node therefore
		// sees a lost connection and no SCSI error.
		group.Go(func() error { return e.Remove(ctx, st.UUID) })
	}
	return errors.Join(err, group.Wait())
}

// releaseZvol waits until nothing on this host uses a zvol. udev opens a zvol briefly after
// the target has closed it.
func (m *Mover) releaseZvol(ctx context.Context, r *record.Volume) error {
	wait, cancel := context.WithTimeout(ctx, pool.BusyTimeout)
	defer cancel()
	err := wait.Err()
	for range zfs.BusyBackoff.Attempts(wait) {
		if err = m.cfg.Host.ReleaseDevice(ctx, r.Dataset.Name); err == nil {
			return nil
		}
	}
	return fault.New(fault.Precondition, "volume %s is still in use on the storage host: %w", r.ID, err)
}
