package rebind

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Explanation is the output of `tarn describe --decision`.
type Explanation struct {
	Claim string `json:"claim"`
	// Decision describes the result for a new claim that has this name, and no annotation.
	Decision string   `json:"decision"`
	Volumes  []Judged `json:"volumes"`
}

// Judged is a volume that the claim has had.
type Judged struct {
	UUID        string `json:"uuid"`
	Description string `json:"description"`
	// Rule and Reason are empty unless a rule excludes the volume.
	Rule   lineage.Rule `json:"rule,omitempty"`
	Reason string       `json:"reason,omitempty"`
}

// Explain searches as for a new claim, but changes nothing. The claim need not exist.
func (b *Binder) Explain(ctx context.Context, o volume.Owner) (Explanation, error) {
	cluster, err := b.clusterID(ctx)
	if err != nil {
		return Explanation{}, err
	}
	// No volume has this name, so none counts as the result of an earlier request.
	o.Volume = "explain-" + volume.NewUUID()
	s := &search{hosts: b.cfg.Hosts, cluster: cluster, owner: o, holding: reassign.HoldNone}
	var chosen *reassign.Candidate
	if err = s.askPools(ctx, source.Find); err == nil {
		chosen, err = s.choose(ctx)
	}
	e := Explanation{Claim: o.String(), Decision: s.verdict(chosen, err), Volumes: []Judged{}}
	foreign := s.others.Only(func(c reassign.Candidate) bool { return c.Backup.Standing == reassign.Foreign })
	d := lineage.Decide(append(s.all(), foreign...), cluster)
	for _, c := range d.Last {
		e.Volumes = append(e.Volumes, Judged{UUID: c.UUID, Description: lineage.Describe(c)})
	}
	for _, l := range d.Losers {
		e.Volumes = append(e.Volumes, Judged{l.UUID, lineage.Describe(l.Candidate), l.Rule, l.Reason})
	}
	return e, nil
}

// verdict describes the results of choose.
func (s *search) verdict(chosen *reassign.Candidate, obstacle error) string {
	switch {
	case obstacle != nil:
		return fmt.Sprintf("a user must act: %v", obstacle)
	case chosen == nil:
		return "the claim has no data"
	case s.unsearched != nil:
		return fmt.Sprintf("the claim's data is %s, unless a backup is newer: %v", lineage.Describe(*chosen), s.unsearched)
	}
	return "the claim's data is " + lineage.Describe(*chosen)
}
