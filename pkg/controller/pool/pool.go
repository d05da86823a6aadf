package pool

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/index"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Config is one pool of the configuration.
type Config struct {
	// Name is the pool's name in volume IDs and parameters.
	Name string
	// Parent is the dataset under which volumes are made. It must exist.
	Parent string
	// Addresses are the IP addresses that nodes use to reach the pool's volumes.
	Addresses []netip.Addr
	// Ports holds the ports that differ from the default port of their protocol.
	Ports map[string]uint16
	// Multipath makes nodes connect disks to all Addresses at once.
	Multipath bool
	// CHAP selects the source of the nodes' credentials, for protocols that have them.
	CHAP     volume.CHAPMode
	Failover *Failover
}

// Pool is a configured pool and its last known state.
type Pool struct {
	record.Layout
	// Addresses, Multipath, CHAP and Failover are the fields of Config. Like the other exported fields, they never change.
	Addresses []netip.Addr
	Multipath bool
	CHAP      volume.CHAPMode
	Failover  *Failover
	Index     *index.Index

	ports map[string]uint16
	set   *Set
	cfg   *Options // the options of set

	presence presence
	// outgoingCopies counts the running full copies from this pool to other pools.
	outgoingCopies atomic.Int32
	changes        atomic.Uint64
	needsIsolation atomic.Bool
	// jobs is the set of running jobs.
	jobs sync.Map
	// markLock belongs to WithMarkLock.
	markLock *semaphore.Weighted

	mu sync.Mutex
	// err is the reason why the pool is unusable, or nil if it is open.
	err error
	// closeErr is the result of CloseErr.
	closeErr error
	// parent holds the properties that the volumes inherit, as last read.
	parent zfs.Inherited
	// usedBytes and availableBytes describe the parent dataset.
	usedBytes, availableBytes int64
	lock                      *os.File
	// seen contains the IDs of the volumes that the last listing of the pool found. It is nil
	// until the pool has been listed.
	seen []volume.ID
	// protected contains those volumes of that listing that have a policy.
	protected []*record.Volume
	// reread has the volumes that have changed since that listing.
	reread map[volume.ID]*rereading
	// pinned is the sorted argument of PinSnapshots.
	pinned []string
	// listTimeout is the extended timeout for listings. It is zero until a listing times out.
	listTimeout time.Duration
	// locked lists the datasets that are published but cannot be used, because their encryption
	// key is not loaded.
	locked []string
	// suspended has the volumes of an exchange, and is nil without one. exchangeErr is the last failure of that exchange.
	suspended   map[volume.ID]bool
	exchangeErr error
}

// newPool returns a pool that has not been opened.
func newPool(c Config) *Pool {
	return &Pool{
		Layout: record.Layout{Name: c.Name, Parent: c.Parent}, Addresses: c.Addresses, CHAP: c.CHAP, Index: &index.Index{}, ports: c.Ports,
		Multipath: c.Multipath, Failover: c.Failover, err: fault.New(fault.Unavailable, "pool %q: the driver is starting", c.Name),
		markLock: semaphore.NewWeighted(1),
	}
}

// Endpoints returns the addresses and ports at which this host serves a protocol.
func (p *Pool) Endpoints(protocol string) []netip.AddrPort {
	port := cmp.Or(p.ports[protocol], volume.ProtocolNamed(protocol).Port)
	var list []netip.AddrPort
	for _, a := range p.Addresses {
		list = append(list, netip.AddrPortFrom(a, port))
	}
	return list
}

// setKnownVolumes caches the IDs of the pool's volumes. Health reports use these IDs while
// the pool is unavailable.
func (p *Pool) setKnownVolumes(list []*record.Volume) {
	ids := make([]volume.ID, len(list))
	var protected []*record.Volume
	for i, r := range list {
		ids[i] = r.ID
		if r.Policy.Protects() || r.PolicyErr != nil || len(record.ReadSavepoints(r.Dataset).Kept) > 0 {
			protected = append(protected, r)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen, p.protected = ids, protected
	p.ageRereadings()
}

// Protected returns the volumes of the last listing that have a savepoint or a policy, even a damaged one. It
// starts no process. The caller must not change the records.
func (p *Pool) Protected() []*record.Volume {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.protected)
}

// KnownVolumes returns the volumes of the last listing, or nil before the first listing.
func (p *Pool) KnownVolumes() []volume.ID {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.seen
}

// RecordUsage caches the parent's used and available space.
func (p *Pool) RecordUsage(parent zfs.Dataset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.usedBytes, p.availableBytes = parent.Bytes("used"), parent.Bytes("available")
}

// Usage returns the parent's used and available space, as last read.
func (p *Pool) Usage() (usedBytes, availableBytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usedBytes, p.availableBytes
}

// SetLocked records the published volumes that wait for an administrator's key.
func (p *Pool) SetLocked(datasets []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.locked = datasets
}

// LockedDatasets reports whether the parent waits for an administrator's key, and returns the
// argument of SetLocked.
func (p *Pool) LockedDatasets() (parent bool, volumes []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.As(p.err, new(record.KeyMissingError)), p.locked
}

// Err returns the reason why the pool is unusable, or nil.
func (p *Pool) Err() error {
	if err := p.ImportState().AwayError(p.Name); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// Mountpoint returns the mount point that a filesystem inherits from the parent.
func (p *Pool) Mountpoint(component string) (string, error) {
	base := p.Inherited().Mountpoint
	if !strings.HasPrefix(base, "/") {
		return "", fault.New(fault.Precondition, "pool %q: dataset %s has mountpoint %q, so its volumes cannot be exported over NFS: set the mountpoint to a path",
			p.Name, p.Parent, base)
	}
	return filepath.Join(base, component), nil
}
