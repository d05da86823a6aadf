package hosts

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// Pool is the configuration and the location of a pool at one time.
type Pool struct {
	config.RoutedPool
	// Host serves the pool. If it is nil, Err is the reason, and has the kind fault.Unavailable.
	Host *Host
	Err  error
	// IsConflict is true if several hosts serve the pool.
	IsConflict bool
	// Protocols lists the protocols that are in service, and KMS the names of the host's plugins.
	Protocols, KMS []string
	// KeyErr is set if nodes could not log in to the pool's disks.
	KeyErr error
}

// sighting is one host's report of a pool.
type sighting struct {
	directory.Report
	host *Host
}

type holding struct{ pool, server string }

// locateAll derives the pools from the hosts. The caller holds s.mu.
func (s *Set) locateAll() {
	seen := map[string][]sighting{}
	for _, h := range s.hosts {
		for _, r := range h.Reports {
			seen[r.Pool] = append(seen[r.Pool], sighting{r, h})
			if at := (holding{r.Pool, h.Server}); r.State == directory.Exported {
				delete(s.held, at)
			} else if r.GUID != "" {
				s.held[at] = r.GUID
			}
			if r.Generation > s.newest[r.Pool].Generation {
				s.newest[r.Pool] = r.Lineage
			}
		}
	}
	s.pools = nil
	for _, settings := range s.cfg.Routing.Pools {
		s.pools = append(s.pools, s.locate(settings, seen[settings.Name]))
	}
}

func (s *Set) locate(settings config.RoutedPool, seen []sighting) Pool {
	p := Pool{RoutedPool: settings}
	refuse := func(format string, args ...any) Pool {
		p.Err = fault.New(fault.Unavailable, "pool %q is unavailable: %s", p.Name, fmt.Sprintf(format, args...))
		return p
	}
	var reports []directory.Report
	for _, r := range seen {
		reports = append(reports, r.Report)
	}
	s.imports[p.Name] = s.imports[p.Name].Observe(reports)
	claims := slices.DeleteFunc(slices.Clone(seen), func(r sighting) bool {
		return !r.State.Healthy() || s.newest[p.Name].Supersedes(r.Report) || s.imports[p.Name].IsStale(r.Report)
	})
	if len(claims) == 0 {
		return refuse("%s", strings.Join(s.whyUnserved(settings, seen), "; "))
	}
	first := claims[0].host
	if i := slices.IndexFunc(claims, func(r sighting) bool { return !r.host.Is(first) }); i >= 0 {
		p.IsConflict = true
		return refuse("the hosts at %s and %s both serve it: export it on one host, or give different pools different names", first.Server, claims[i].host.Server)
	}
	i := slices.IndexFunc(claims, func(r sighting) bool { return slices.Contains(p.Hosts, r.host.Server) })
	if i < 0 {
		return refuse("only the host at %s serves that name: if the pool has moved there, list the pool under that host in hosts", first.Server)
	}
	claim := claims[i]
	// An unrelated pool would report the volumes of a silent host as deleted.
	for _, server := range p.Hosts {
		if guid, isHeld := s.held[holding{p.Name, server}]; isHeld && guid != claim.GUID && !slices.Contains(claim.GUIDs, guid) {
			p.IsConflict = true
			return refuse("the host at %s had another ZFS pool with that name than %s: repair that host, or restart the routers if its pool is gone", server, claim.host.Name)
		}
	}
	s.imports[p.Name] = s.imports[p.Name].Follow(claim.Report, reports)
	if claim.host.Err != nil {
		return refuse("%v", claim.host.Err)
	}
	p.Host, p.KMS = claim.host, input.List(claim.Identity[config.IdentityKMS])
	for _, r := range claims {
		if r.host == p.Host {
			p.Protocols = append(p.Protocols, r.Protocol)
		}
	}
	if theirs := claim.Identity[config.IdentityMasterKey]; theirs != "" && s.fingerprint != "" && theirs != s.fingerprint {
		p.KeyErr = fmt.Errorf("pool %q has another CHAP master key than the nodes: invite %s, and run `tarn join` there", p.Name, p.Host.Name)
	}
	return p
}

// whyUnserved returns the state of a pool on each of its hosts.
func (s *Set) whyUnserved(p config.RoutedPool, seen []sighting) (reasons []string) {
	for _, h := range s.hosts {
		i := slices.IndexFunc(seen, func(r sighting) bool { return r.host == h })
		switch {
		case !slices.Contains(p.Hosts, h.Server):
		case h.Err != nil:
			reasons = append(reasons, h.Err.Error())
		case i < 0:
			reasons = append(reasons, fmt.Sprintf("%s does not report it: run `tarn check` there", h.Name))
		case s.imports[p.Name].IsStale(seen[i].Report):
			reasons = append(reasons, directory.StaleReason(seen[i].Report))
		case seen[i].State.Healthy():
			reasons = append(reasons, fmt.Sprintf("%s has a copy from before a promotion", h.Name))
		default:
			reasons = append(reasons, fmt.Sprintf("it is %s on %s", seen[i].State, h.Name))
		}
	}
	return reasons
}

// Is reports whether both describe the same host, perhaps at different times.
func (h *Host) Is(other *Host) bool { return h.Server == other.Server }
