package rebind

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// recoveryTimeout limits each call of a recovery.
const recoveryTimeout = 10 * time.Minute

// UnknownCluster selects the volumes that have no recorded cluster.
const UnknownCluster = "unknown"

// Selection restricts a recovery. The zero value selects all volumes of other clusters.
type Selection struct {
	// Volumes can have any name of a volume.
	Volumes  []string `json:"volumes,omitempty"`
	Clusters []string `json:"clusters,omitempty"`
}

// Plan lists the volumes that a recovery takes.
type Plan struct {
	// Cluster is the ID of this cluster.
	Cluster  string   `json:"cluster"`
	Volumes  []Lost   `json:"volumes"`
	Warnings []string `json:"warnings,omitempty"`
	// Failures names the pools that have not answered, and the volumes whose recovery has failed.
	Failures []string `json:"failures,omitempty"`
	// Refusal is the reason why the plan cannot be applied, or empty.
	Refusal string `json:"refusal,omitempty"`
}

// Lost is a volume of another cluster.
type Lost struct {
	reassign.Candidate
	// RecoveredAs is the volume's ID after its recovery, and empty before.
	RecoveredAs string `json:"recoveredAs,omitempty"`
}

// Cluster returns the ID of the volume's cluster, or UnknownCluster.
func (l Lost) Cluster() string { return cmp.Or(l.Assignment.Cluster, UnknownCluster) }

func (l Lost) hasName(name string) bool {
	return record.RefersTo(name, l.Volume, l.UUID, l.Dataset, l.Owner)
}

// Plan lists the volumes of other clusters that no PersistentVolume names. It changes nothing.
func (b *Binder) Plan(ctx context.Context, s Selection) (p Plan, err error) {
	a, silence := askAll(ctx, b.cfg.Hosts, source.Query{Search: source.List}, recoveryTimeout)
	if p.Volumes = []Lost{}; silence != nil {
		p.Failures = []string{"volumes may be missing: " + silence.Error()}
	}
	if p.Cluster, err = b.clusterID(ctx); err != nil {
		return p, err
	}
	pvNames, err := b.cfg.Cluster.PVNames(ctx)
	if err != nil {
		return p, err
	}
	for _, c := range a.Candidates {
		switch l := (Lost{Candidate: c}); {
		case c.Assignment.Cluster == p.Cluster, len(pvNames[c.Volume]) > 0, c.Place == record.InTrash && !c.HasRebind:
		case len(s.Volumes) > 0 && !slices.ContainsFunc(s.Volumes, l.hasName), len(s.Clusters) > 0 && !slices.Contains(s.Clusters, l.Cluster()):
		case c.Owner.Claim == "" || c.Owner.Namespace == "":
			p.Warnings = append(p.Warnings, fmt.Sprintf("volume %s has no recorded claim, and stays as it is: bind it with `tarn volumes --pv-yaml`", c.Volume))
		default:
			p.Volumes = append(p.Volumes, l)
		}
	}
	slices.SortFunc(p.Volumes, func(a, b Lost) int {
		return cmp.Or(cmp.Compare(a.Owner.String(), b.Owner.String()), cmp.Compare(a.Volume, b.Volume))
	})
	p.Refusal = s.refusal(p.Volumes)
	return p, nil
}

func (s Selection) refusal(list []Lost) string {
	for _, name := range slices.Concat(s.Volumes, s.Clusters) {
		if !slices.ContainsFunc(list, func(l Lost) bool { return l.hasName(name) || l.Cluster() == name }) {
			return fmt.Sprintf("%q matches no volume of another cluster: see `tarn recover --dry-run`", volume.Printable(name))
		}
	}
	clusters := map[string]bool{}
	for _, l := range list {
		clusters[l.Cluster()] = true
	}
	if delete(clusters, UnknownCluster); len(clusters) > 1 && len(s.Clusters) == 0 {
		return "the volumes belong to several clusters, and one may be alive: pass --cluster for each lost one"
	}
	return ""
}

// Confirmation names the volumes that an administrator has seen.
type Confirmation struct {
	Selection Selection       `json:"selection"`
	IDs       map[string]bool `json:"ids"`
}

// Confirm returns the confirmation of a plan that was made for s.
func (p Plan) Confirm(s Selection) Confirmation {
	c := Confirmation{s, map[string]bool{}}
	for _, l := range p.Volumes {
		c.IDs[l.Volume] = true
	}
	return c
}

// Recover plans again, and takes those volumes that are confirmed. One failure does not stop the others.
func (b *Binder) Recover(ctx context.Context, c Confirmation, progress func(admin.Progress)) (Plan, error) {
	p, err := b.Plan(ctx, c.Selection)
	if err != nil || p.Refusal != "" {
		return p, err
	}
	p.Volumes = slices.DeleteFunc(p.Volumes, func(l Lost) bool { return !c.IDs[l.Volume] })
	// A dead NFS client keeps a volume busy until all its publications have ended. Hence the second pass.
	for _, isLast := range []bool{false, true} {
		for i, l := range p.Volumes {
			if l.RecoveredAs != "" {
				continue
			}
			progress(admin.Progress{Done: i, Total: len(p.Volumes), Text: l.Owner.String()})
			if id, err := b.recoverOne(ctx, l, p.Cluster); err == nil {
				p.Volumes[i].RecoveredAs = id
			} else if isLast {
				p.Failures = append(p.Failures, fmt.Sprintf("cannot recover %s: %v", l.Owner, err))
			}
		}
	}
	return p, nil
}

func (b *Binder) recoverOne(ctx context.Context, l Lost, cluster string) (string, error) {
	if pv, err := b.pvOf(ctx, l.Candidate); err != nil || pv.Name != "" {
		return "", cmp.Or(err, fmt.Errorf("the PersistentVolume %s now names it", pv.Name))
	}
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	return b.cfg.Hosts.Recover(ctx, source.Recovery{Candidate: l.Candidate, Cluster: cluster})
}
