package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// sharedReasons lists the conditions that a volume inherits from its pool or server. They are reported once.
var sharedReasons = []string{report.PoolDegraded, report.PoolSuspended, report.PoolUnavailable, report.ServerUnavailable}

func ofCondition(c volume.Condition, ifDegraded, ifInaccessible string) Problem {
	if c.Severity == volume.Inaccessible {
		return Problem{Reason: Reason(c.Reason), Severity: Critical, Summary: ifInaccessible, Message: c.Message}
	}
	return Problem{Reason: Reason(c.Reason), Severity: Warning, Summary: ifDegraded, Message: c.Message}
}

func isInaccessible(p report.Pool) bool {
	return p.Condition != nil && p.Condition.Severity == volume.Inaccessible
}

func examineStorage(r *report.Reconcile, isPaired bool) (l Results) {
	if r == nil || r.Ended.IsZero() {
		return nil
	}
	for _, p := range r.Pools {
		l = append(l, examinePool(p)...)
	}
	for _, protocol := range volume.Protocols() {
		exports := count(r.Unwanted[protocol], protocol+" export")
		l = append(l, examineServer(protocol, r.Pools),
			rule(protocol+" exports", when(r.Unwanted[protocol] > 0, ExportUnwanted, exports+" left over", "cannot remove %s without a published volume", exports)).
				incompleteIf(r.Err != nil || len(r.Pools) == 0))
	}
	isExplained := slices.ContainsFunc(l, func(r Result) bool { return r.Severity == Critical || r.Reason == PoolUnlisted })
	hasFailed := r.Err != nil && !r.OnlyUnusedServersFailed
	// Pacemaker stops the NFS server of the host without the pool.
	l = append(l, rule("daemon", when(hasFailed, LastCheckFailed, "last check failed", "%v", r.Err)).unknownIf(isExplained || isPaired && len(r.Pools) == 0))
	for _, p := range r.Pools {
		for i := range p.Volumes {
			l = append(l, examineVolume(&p.Volumes[i]).unknownIf(isInaccessible(p)))
			l = append(l, examineLocalWrites(&p.Volumes[i])...)
		}
	}
	for _, e := range r.Lost {
		isHere := slices.ContainsFunc(r.Pools, func(p report.Pool) bool { return strings.HasPrefix(e.ID, p.Name+"/") })
		if key := "volume " + e.ID; isHere && !slices.ContainsFunc(l, func(r Result) bool { return r.Key == key }) {
			lost := when(true, DatasetMissing, "missing", "dataset %s of a published volume is missing or no longer belongs to this driver", e.Dataset)
			l = append(l, Result{Problem: lost.Problem, Key: key, Volume: &e})
		}
	}
	return l
}

func examinePool(p report.Pool) Results {
	name, space := "pool "+p.Name, SummarizePool(p)
	health := Result{Key: name}
	if p.Condition != nil {
		health.Problem = ofCondition(*p.Condition, name+" degraded", name+" unavailable")
		health.Subject, health.Message = name, health.Message+describeAffected(len(p.Volumes))
	}
	l := Results{
		health,
		rule(name, when(p.Unlisted != nil, PoolUnlisted, name+" not listed", "%v", p.Unlisted)).unknownIf(isInaccessible(p)),
		rule("space of "+name, when(space.Level == levelFull, PoolNearlyFull, fmt.Sprintf("%s %.0f %% full", name, space.Percent),
			"%s has only %s of %s free", name, volume.Size(p.AvailableBytes).Rounded(), volume.Size(space.TotalBytes).Rounded())).unknownIf(isInaccessible(p)),
		rule("parent of "+name, when(p.CloseErr != nil, ParentOpen, "parent of "+name+" open", "cannot keep the host's users out of the volumes: %v", p.CloseErr)).
			unknownIf(isInaccessible(p) || p.Unlisted != nil),
		rule("trash keys of "+name, when(len(p.TrashWithoutKey) > 0, TrashKeyUnusable, count(len(p.TrashWithoutKey), "deleted volume")+" of "+name+" at risk",
			"these volumes in the trash could not be unlocked after a reboot: %s", report.JoinNames(p.TrashWithoutKey))).unknownIf(isInaccessible(p) || p.Unlisted != nil),
		rule("keys of "+name, when(len(p.PostponedRelocks) > 0, RelockPostponed, count(len(p.PostponedRelocks), "volume")+" of "+name+" not relocked",
			"the KMS is unavailable, so the loaded keys of these unused volumes may be their last copies, and stay loaded: %s", report.JoinNames(p.PostponedRelocks))).
			unknownIf(isInaccessible(p) || p.Unlisted != nil),
	}
	for _, e := range p.Trash.Recent {
		r := rule("trash of "+name, when(true, TrashEvicted, "trash of "+name+" evicted", "pool %q needed space, so the deleted volume %s (%s, %s) was destroyed early",
			p.Name, e.ID, cmp.Or(e.Owner.String(), "no claim"), volume.Size(e.UsedBytes).Rounded()))
		if e.Snapshot != "" {
			r = rule("trash of "+name, when(true, TrashEvicted, "trash of "+name+" evicted", "pool %q needed space, so the snapshot %s of volume %s, which a rebind or a user had taken, was destroyed early",
				p.Name, e.Snapshot, e.ID))
		}
		r.Key = "eviction " + e.UUID + e.Snapshot
		l = append(l, r)
	}
	return l
}

func describeAffected(volumes int) string {
	switch volumes {
	case 0: // the volumes of an unavailable pool are unknown
		return ""
	case 1:
		return "; 1 volume is affected"
	}
	return fmt.Sprintf("; %d volumes are affected", volumes)
}

func isServerDown(c volume.Condition) bool { return c.Reason == report.ServerUnavailable }

// examineServer derives the health of a server from its published volumes.
func examineServer(protocol string, pools []report.Pool) Result {
	r, name, unserved := Result{Key: "server " + protocol}, protocol+" server", 0
	for _, p := range pools {
		for _, v := range p.Volumes {
			if i := slices.IndexFunc(v.Conditions, isServerDown); i >= 0 && v.Protocol == protocol {
				r.Problem = ofCondition(v.Conditions[i], name+" degraded", name+" unavailable")
				unserved++
			}
		}
	}
	if unserved == 0 {
		return r.unknownIf(slices.ContainsFunc(pools, isInaccessible))
	}
	noun := "volumes"
	if unserved == 1 {
		noun = "volume"
	}
	r.Subject, r.Message = name, fmt.Sprintf("%s; %d published %s of protocol %s cannot be used", r.Message, unserved, noun, protocol)
	return r
}

// examineVolume returns the worst of a volume's own conditions, with the messages of all.
func examineVolume(v *report.Volume) Result {
	r := Result{Key: "volume " + v.ID, Volume: &v.Entry, IsUnknown: slices.ContainsFunc(v.Conditions, isServerDown)}
	conditions := v.Conditions
	if v.Trouble != "" && !r.IsUnknown {
		conditions = append(slices.Clip(conditions), volume.Condition{Severity: volume.Degraded, Reason: string(ReconcileFailed), Message: v.Trouble})
	}
	var messages []string
	var worst volume.Condition
	for _, c := range conditions {
		if slices.Contains(sharedReasons, c.Reason) {
			continue
		}
		if messages = append(messages, c.Message); c.Severity > worst.Severity {
			worst = c
		}
	}
	if len(messages) > 0 {
		worst.Message = r.Key + ": " + strings.Join(messages, "; ")
		r.Problem = ofCondition(worst, "degraded", "inaccessible")
	}
	return r
}
