package kube

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// These constants are values for the Reason field of an event. The condition reasons that
// pkg/controller defines are used in that field as well.
const (
	// ReasonRecovered means that a previously reported problem is resolved.
	ReasonRecovered = "Recovered"
	// ReasonDatasetMissing means that the dataset of a published volume has disappeared,
	// although no CSI call deleted the volume.
	ReasonDatasetMissing = "DatasetMissing"
	// ReasonReconcileFailed means that the driver could not update a volume's export. It is used
	// only if no more specific reason applies.
	ReasonReconcileFailed = "ReconcileFailed"
	// ReasonTrashEvicted means that a deleted volume was destroyed early to free its space.
	ReasonTrashEvicted = "TrashEvicted"
)

// Finding is the health of one volume, pool or server. Hosts send it to routers as JSON.
type Finding struct {
	// Key identifies the volume, pool or server.
	Key string
	// Volume is nil for a pool or a server.
	Volume *report.Entry
	// Unknown is true if the health could not be determined. The volume, pool or server is healthy
	// if Unknown is false and Reason is empty.
	Unknown         bool
	Reason, Message string
	// Prefix starts the message of each event, including that of the recovery.
	Prefix string
}

// isHostWide reports whether the finding is about a pool or server.
func (f Finding) isHostWide() bool { return f.Volume == nil }

// poolReasons lists the pool conditions, which every volume in the pool inherits.
var poolReasons = []string{report.PoolDegraded, report.PoolSuspended, report.PoolUnavailable}

// collectFindings splits a reconcile result into one finding per volume, pool and server.
func collectFindings(r report.Reconcile) []Finding {
	var all []Finding
	servers := map[string]*Finding{}
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		servers[protocol] = &Finding{Key: "server " + protocol}
	}
	unserved := map[string]int{}
	for _, p := range r.Pools {
		pool := Finding{Key: "pool " + p.Name}
		inaccessible := false
		if c := p.Condition; c != nil {
			inaccessible = c.Severity == volume.Inaccessible
			pool.Reason, pool.Message = c.Reason, fmt.Sprintf("%s; %d volumes are affected", c.Message, len(p.Volumes))
		}
		all = append(all, pool)
		for _, e := range p.Trash.Recent {
			all = append(all, Finding{Key: "eviction " + e.UUID, Reason: ReasonTrashEvicted, Message: fmt.Sprintf(
				"pool %q needed space, so the deleted volume %s (%s, %s) was destroyed early: add space or shorten keepDeleted",
				p.Name, e.ID, cmp.Or(e.Owner.String(), "no claim"), volume.Size(e.UsedBytes).Rounded())})
		}
		for _, v := range p.Volumes {
			f, server := volumeFinding(v)
			if server != nil && servers[v.Protocol] != nil {
				unserved[v.Protocol]++
				servers[v.Protocol].Reason, servers[v.Protocol].Message = server.Reason, server.Message
			}
			f.Unknown = f.Unknown || inaccessible
			all = append(all, f)
		}
		for _, s := range servers {
			s.Unknown = s.Unknown || inaccessible
		}
	}
	for protocol, s := range servers {
		if s.Reason != "" {
			s.Unknown = false
			s.Message += fmt.Sprintf("; %d published volumes of protocol %s cannot be used", unserved[protocol], protocol)
		}
		all = append(all, *s)
	}
	for _, e := range r.Lost {
		if key := "volume " + e.ID; !slices.ContainsFunc(all, func(f Finding) bool { return f.Key == key }) {
			all = append(all, Finding{Key: key, Volume: &e, Reason: ReasonDatasetMissing, Message: fmt.Sprintf(
				"dataset %s of a published volume is missing or no longer belongs to this driver: restore the dataset or its data", e.Dataset)})
		}
	}
	return all
}

// problemFindings returns a finding for each entry in the result of RecorderConfig.Problems.
func problemFindings(problems map[string]string) (all []Finding) {
	for reason, message := range problems {
		f := Finding{Key: "problem " + reason, Message: message}
		if message != "" {
			f.Reason = reason
		}
		all = append(all, f)
	}
	return all
}

// volumeFinding summarizes a volume's own problems and ignores the problems of its pool. If
// the NFS or iSCSI server is unavailable, the function sets f.Unknown and returns the
// server's condition as the second result.
func volumeFinding(v report.Volume) (f Finding, server *volume.Condition) {
	f = Finding{Key: "volume " + v.ID, Volume: &v.Entry}
	var messages []string
	var worst volume.Severity
	for _, c := range v.Conditions {
		if slices.Contains(poolReasons, c.Reason) {
			continue
		}
		if c.Reason == report.ServerUnavailable {
			f.Unknown, server = true, &c
			continue
		}
		messages = append(messages, c.Message)
		if c.Severity > worst {
			worst, f.Reason = c.Severity, c.Reason
		}
	}
	if v.Trouble != "" && server == nil {
		messages = append(messages, v.Trouble)
		if f.Reason == "" {
			f.Reason = ReasonReconcileFailed
		}
	}
	f.Message = fmt.Sprintf("volume %s: %s", v.ID, strings.Join(messages, "; "))
	return f, server
}
