package directory

import (
	"fmt"
	"slices"
	"strings"
)

// Status is the outcome of a node's attempt to locate a pool.
type Status string

// The statuses of a location.
const (
	// Located means that exactly one live host serves the pool.
	Located Status = "located"
	// Nowhere means that no host serves the pool, as after a drain. I/O must wait.
	Nowhere Status = "nowhere"
	// Unknown means that the pool's directory does not answer. Volumes keep their addresses.
	Unknown Status = "unknown"
	// Conflict means that several hosts claim the pool, or that another pool has its name.
	// Volumes do not follow.
	Conflict Status = "conflict"
)

// Location is a node's view of one protocol of one pool.
type Location struct {
	Status Status `json:"status"`
	// Report describes the host to use. If Status is Unknown or Conflict, Report describes the
	// host that was last in use, if any. If Status is Nowhere, Report is empty.
	Report Report `json:"report,omitzero"`
	// Server is the directory server that sent Report.
	Server string `json:"server,omitempty"`
	// Reason explains every status other than Located.
	Reason string `json:"reason,omitempty"`
}

// Locations holds the location of every pool that a node has heard of.
type Locations map[Key]Location

// Locate computes the new location of each pool from its last location and the answers of all
// configured servers. Locate does not modify its arguments. It identifies a pool by its name alone,
// so a node first removes the reports of other pools with that name (see package follow).
func Locate(last Locations, answers []Answer) Locations {
	heard := map[Key][]Location{}
	for key := range last {
		heard[key] = nil
	}
	for _, answer := range answers {
		if answer.Err != nil {
			continue
		}
		for _, report := range answer.Reports {
			heard[report.Key] = append(heard[report.Key], Location{Status: Located, Report: report, Server: answer.Server})
		}
	}
	next := make(Locations, len(heard))
	for key, reports := range heard {
		servers, silent := possibleHosts(key.Pool, answers)
		next[key] = locate(last[key], reports, servers, silent)
	}
	return next
}

// possibleHosts returns the servers that may have a pool, and those of them that did not answer. It omits
// a server that reports only other pools.
func possibleHosts(pool string, answers []Answer) (servers, silent []string) {
	for _, a := range answers {
		if a.Err != nil {
			silent = append(silent, a.Server)
		}
		if a.Err != nil || len(a.Reports) == 0 || a.HasPool(pool) {
			servers = append(servers, a.Server)
		}
	}
	return servers, silent
}

// locate returns the new location of one pool. heard holds the pool's reports from the servers
// that answered. servers and silent are the results of possibleHosts.
func locate(last Location, heard []Location, servers, silent []string) Location {
	var claims []Location
	var states []string
	var draining bool
	for _, h := range heard {
		states = append(states, fmt.Sprintf("%s on %s", h.Report.State, h.Report.Host))
		draining = draining || h.Report.State == Draining
		switch {
		case h.Report.State.Healthy():
			if !slices.ContainsFunc(claims, h.sameHost) {
				claims = append(claims, h)
			}
		case h.Server == last.Server || h.sameHost(last):
			last = Location{Status: Nowhere}
		}
	}
	keep := func(status Status, reason string) Location {
		return Location{Status: status, Report: last.Report, Server: last.Server, Reason: reason}
	}
	summary := "the pool is " + strings.Join(states, " and ")
	if len(heard) == 0 {
		summary = "no directory reports the pool"
	}
	// A pool without a last known host counts as unserved only if a host is draining it, or if
	// every server reports on it. Otherwise a host that has not answered might still serve it.
	unserved := last.Server == "" && (draining || len(heard) > 0 && len(heard) == len(servers))

	switch {
	case len(claims) > 1 && slices.ContainsFunc(claims, claims[0].isOtherPool):
		return keep(Conflict, summary+"; these pools have different GUIDs, so export each one that the nodes have not been using")
	case len(claims) > 1 && claims[0].Report.HasFailover:
		return keep(Conflict, summary+": see `tarn ha status` on both hosts")
	case len(claims) > 1:
		return keep(Conflict, summary+": export the pool on all hosts but one")
	case len(claims) == 1:
		return claims[0]
	case last.Status == Nowhere || unserved:
		return Location{Status: Nowhere, Reason: summary}
	case len(silent) > 0:
		return keep(Unknown, "there is no answer from the directory at "+strings.Join(silent, " and "))
	default:
		return keep(Unknown, summary)
	}
}

// SameHost reports whether two reports of one pool and protocol come from the same host. A
// node gets such a pair if it reaches one directory at several addresses.
func (r Report) SameHost(other Report) bool {
	return len(r.Addresses) > 0 && r.Host == other.Host && slices.Equal(r.Addresses, other.Addresses)
}

func (l Location) sameHost(other Location) bool { return l.Report.SameHost(other.Report) }

// isOtherPool reports whether both GUIDs are known and unequal.
func (l Location) isOtherPool(other Location) bool {
	return l.Report.GUID != "" && other.Report.GUID != "" && l.Report.GUID != other.Report.GUID
}
