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

// finding is the health of one volume, pool or server after a reconcile.
type finding struct {
	// key identifies the volume, pool or server.
	key string
	// volume is nil for a pool or a server.
	volume *report.Entry
	// unknown is true if the health could not be determined. The volume, pool or server is healthy
	// if unknown is false and reason is empty.
	unknown         bool
	reason, message string
}

// isHostWide reports whether the finding is about a pool or server.
func (f finding) isHostWide() bool { return f.volume == nil }

// poolReasons lists the pool conditions, which every volume in the pool inherits.
var poolReasons = []string{report.PoolDegraded, report.PoolSuspended, report.PoolUnavailable}

// collectFindings splits a reconcile result into one finding per volume, pool and server.
func collectFindings(r report.Reconcile) []finding {
	var all []finding
	servers := map[string]*finding{}
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		servers[protocol] = &finding{key: "server " + protocol}
	}
	unserved := map[string]int{}
	for _, p := range r.Pools {
		pool := finding{key: "pool " + p.Name}
		inaccessible := false
		if c := p.Condition; c != nil {
			inaccessible = c.Severity == volume.Inaccessible
			pool.reason, pool.message = c.Reason, fmt.Sprintf("%s; %d volumes are affected", c.Message, len(p.Volumes))
		}
		all = append(all, pool)
		for _, e := range p.Trash.Recent {
			all = append(all, finding{key: "eviction " + e.UUID, reason: ReasonTrashEvicted, message: fmt.Sprintf(
				"pool %q needed space, so the deleted volume %s (%s, %s) was destroyed early: add space or shorten keepDeleted",
				p.Name, e.ID, cmp.Or(e.Owner.String(), "no claim"), volume.Size(e.UsedBytes).Rounded())})
		}
		for _, v := range p.Volumes {
			f, server := volumeFinding(v)
			if server != nil && servers[v.Protocol] != nil {
				unserved[v.Protocol]++
				servers[v.Protocol].reason, servers[v.Protocol].message = server.Reason, server.Message
			}
			f.unknown = f.unknown || inaccessible
			all = append(all, f)
		}
		for _, s := range servers {
			s.unknown = s.unknown || inaccessible
		}
	}
	for protocol, s := range servers {
		if s.reason != "" {
			s.unknown = false
			s.message += fmt.Sprintf("; %d published volumes of protocol %s cannot be used", unserved[protocol], protocol)
		}
		all = append(all, *s)
	}
	for _, e := range r.Lost {
		if key := "volume " + e.ID; !slices.ContainsFunc(all, func(f finding) bool { return f.key == key }) {
			all = append(all, finding{key: key, volume: &e, reason: ReasonDatasetMissing, message: fmt.Sprintf(
				"dataset %s of a published volume is missing or no longer belongs to this driver: restore the dataset or its data", e.Dataset)})
		}
	}
	return all
}

// problemFindings returns a finding for each entry in the result of RecorderConfig.Problems.
func problemFindings(problems map[string]string) (all []finding) {
	for reason, message := range problems {
		f := finding{key: "problem " + reason, message: message}
		if message != "" {
			f.reason = reason
		}
		all = append(all, f)
	}
	return all
}

// volumeFinding summarizes a volume's own problems and ignores the problems of its pool. If
// the NFS or iSCSI server is unavailable, the function sets f.unknown and returns the
// server's condition as the second result.
func volumeFinding(v report.Volume) (f finding, server *volume.Condition) {
	f = finding{key: "volume " + v.ID, volume: &v.Entry}
	var messages []string
	var worst volume.Severity
	for _, c := range v.Conditions {
		if slices.Contains(poolReasons, c.Reason) {
			continue
		}
		if c.Reason == report.ServerUnavailable {
			f.unknown, server = true, &c
			continue
		}
		messages = append(messages, c.Message)
		if c.Severity > worst {
			worst, f.reason = c.Severity, c.Reason
		}
	}
	if v.Trouble != "" && server == nil {
		messages = append(messages, v.Trouble)
		if f.reason == "" {
			f.reason = ReasonReconcileFailed
		}
	}
	f.message = fmt.Sprintf("volume %s: %s", v.ID, strings.Join(messages, "; "))
	return f, server
}
