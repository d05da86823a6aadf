package simulation

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// site is an installation: a cluster with a router, and its storage hosts. It implements rebind.Hosts.
type site struct {
	*world
	name    string
	cluster *cluster
	binder  *rebind.Binder
	hosts   []*host
	// standby is nil, or keeps a copy of the first host's pool.
	standby *host
	claims  map[string]*claim
	// lostPods has each pod whose node has been cut off, oldest first.
	lostPods []*pod

	// installation is the name in the backup targets, and target is the one in the classes.
	installation, target string
	// wasUnnamed is true if the site has had a claim before it had a name.
	hasHadClaim, wasUnnamed                              bool
	isOffline, hasWrongClocks, hasUpgraded, hasExchanged bool
	// clusters counts the present cluster and the lost ones.
	clusters int
	// lostCluster is the ID of the cluster before the present one.
	lostCluster string
	// hasInherited is true once the present cluster has got data of the last one. lacksSuccession is true if an earlier
	// cluster never did, because it then looks like a second installation.
	hasInherited, lacksSuccession bool
	// lacksRebind is true while the classes lack that parameter.
	lacksRebind bool
	// mayHaveUnseenCopy is true from another site's choice until a day on which this one has read the repository.
	mayHaveUnseenCopy, wasLostUnaware bool
	// lateRequest delivers a delayed CreateVolume. It can be nil.
	lateRequest func()
	// bookmarkDelay is the time that ZFS takes for a bookmark.
	bookmarkDelay time.Duration
	// crashAfter is the number of ZFS commands after which the next call kills its daemon, or zero.
	crashAfter int
	// hasJustCrashed skips the daemon's loops once, so that the next step finds what the crash has left.
	hasJustCrashed bool
}

func newSite(w *world, name string) *site {
	s := &site{world: w, name: name, target: targets[0], claims: map[string]*claim{}}
	for _, claimName := range claimNames {
		s.claims[claimName] = &claim{name: claimName}
	}
	s.hosts = []*host{newHost(s, "tank")}
	s.newCluster()
	return s
}

func (s *site) newCluster() {
	s.lateRequest = nil
	s.lacksSuccession = s.lacksSuccession || s.clusters > 1 && !s.hasInherited
	s.clusters, s.hasInherited = s.clusters+1, false
	if s.cluster != nil {
		s.lostCluster = s.cluster.id
	}
	s.cluster = newCluster(s.newName(s.name + "-cluster"))
	s.binder = rebind.New(rebind.Config{Cluster: s.cluster, Hosts: s, Events: true, Log: storage.Quiet()})
}

func (s *site) ctx() context.Context { return s.t.Context() }

// hostOf takes a pool's name or a volume's ID.
func (s *site) hostOf(id string) *host {
	poolName, _, _ := strings.Cut(id, "/")
	return s.hosts[slices.IndexFunc(s.hosts, func(h *host) bool { return h.pool == poolName })]
}

// allHosts includes the standby.
func (s *site) allHosts() []*host {
	if s.standby == nil {
		return s.hosts
	}
	return append(slices.Clone(s.hosts), s.standby)
}

func (s *site) Pools() (names []string) {
	for _, h := range s.hosts {
		names = append(names, h.pool)
	}
	return names
}

func (s *site) Ask(ctx context.Context, q source.Query) (source.Answer, error) {
	return s.hostOf(q.Pool).source.Ask(ctx, q)
}

func (s *site) Recover(ctx context.Context, r source.Recovery) (string, error) {
	return s.hostOf(r.Candidate.Volume).source.Recover(ctx, r)
}

// idle lets the daemons work, and checks what they have done.
func (s *site) idle() {
	if s.hasJustCrashed {
		s.hasJustCrashed = false
		return
	}
	for _, h := range s.hosts {
		h.idle()
	}
	for _, c := range s.claims {
		c.isRecordable = c.isRecordable || !s.isOffline && !c.hasLostItsPool && !c.lacksRecord
	}
	s.audit(s)
}

// readsDaily reports whether the site's daily backups show it the records of all others.
func (s *site) readsDaily() bool {
	hasBackups := slices.ContainsFunc(s.existingClaims(), func(c *claim) bool { return isProtected(s, c) })
	return hasBackups && !slices.ContainsFunc(s.allSites(), func(other *site) bool { return other.isOffline })
}

func (s *site) updateStandby() {
	if s.standby != nil {
		s.must(s.hosts[0].link.pool.Sync(s.ctx()))
		s.require(!s.hosts[0].reportsFullWayBack(), failedCommand, "a complete round has not ended the report of a full pool")
	}
}

func (s *site) setOffline(isOffline bool) {
	s.isOffline = isOffline
	for _, h := range s.hosts {
		if h.setOutage(nil); isOffline {
			h.setOutage(errOutage)
		}
	}
}

// crashDuring kills the daemons during a call if the story has asked for that, and otherwise does nothing.
func (s *site) crashDuring(call func() error) (hasCrashed bool) {
	if s.crashAfter == 0 {
		return false
	}
	for _, h := range s.hosts {
		h.Pool.CutAfter(s.crashAfter, rig.ErrKilled)
	}
	s.note("with a crash: %v", call())
	s.crashAfter = 0
	for _, h := range s.hosts {
		h.restart()
	}
	return true
}

// retried repeats a call after a crash, as Kubernetes and users do.
func (s *site) retried(call func() error) error {
	s.crashDuring(call)
	return call()
}

// datasets returns the volumes of all pools by UUID.
func (s *site) datasets() map[string]dataset {
	all := map[string]dataset{}
	for _, h := range s.hosts {
		for _, d := range h.datasets() {
			all[d.UUID] = d
		}
	}
	return all
}

// live returns the volume with an ID, unless it is missing or in the trash.
func (s *site) live(id string) (_ dataset, exists bool) {
	for _, d := range s.hostOf(id).datasets() {
		if d.ID.String() == id && !d.isInTrash {
			return d, true
		}
	}
	return dataset{}, false
}

func (s *site) exists(c *claim) bool { return s.cluster.claims[c.name] != nil }

func (s *site) existingClaims() (list []*claim) {
	for _, name := range claimNames {
		if c := s.claims[name]; s.exists(c) {
			list = append(list, c)
		}
	}
	return list
}

// volumeOf returns the volume of a bound claim.
func (s *site) volumeOf(c *claim) dataset {
	d, exists := s.live(s.cluster.volumeOf(c.name))
	s.require(exists, earlyEnd, "the volume of %s is gone", c.name)
	return d
}
