package rig

import (
	"fmt"
	"strings"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// WantHealth checks the reasons and severities (D for degraded, I for inaccessible) that
// both health RPCs report.
func (e *Env) WantHealth(id string, want ...string) {
	e.T.Helper()
	list, err := e.Health(e.T.Context(), id)
	Must(e.T, err)
	got := ConditionWords(list)
	if diff := cmp.Diff(want, got); diff != "" {
		e.T.Errorf("health of %s differs (-want +got)\n%s", id, diff)
	}
	all, _, err := e.ListHealth(e.T.Context(), 0, "")
	Must(e.T, err)
	got = nil
	for _, h := range all {
		if len(h.Conditions) == 0 {
			e.T.Errorf("%s is listed although it is healthy", h.VolumeID)
		}
		if h.VolumeID == id {
			got = ConditionWords(h.Conditions)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		e.T.Errorf("listed health of %s differs (-want +got)\n%s", id, diff)
	}
}

// ConditionWords returns the severity and the reason of each condition, in the form of WantHealth.
func ConditionWords(list []volume.Condition) []string {
	var got []string
	for _, c := range list {
		letter := map[volume.Severity]string{volume.Degraded: "D", volume.Inaccessible: "I"}[c.Severity]
		got = append(got, letter+" "+c.Reason)
	}
	return got
}

// Orphans lists the orphans as "kind name removal", without the parent prefix.
func (e *Env) Orphans() ([]orphan.Orphan, []string) {
	e.T.Helper()
	list, err := e.PassiveService().NewFinder(e.Node).List(e.T.Context())
	Must(e.T, err)
	var words []string
	for _, o := range list {
		words = append(words, fmt.Sprintf("%s %s %s", o.Kind, strings.TrimPrefix(o.Name, Parent+"/"), o.Removal))
	}
	return list, words
}

// WantOrphans checks the descriptions of Orphans, and returns the orphans.
func (e *Env) WantOrphans(want ...string) []orphan.Orphan {
	e.T.Helper()
	list, got := e.Orphans()
	if diff := cmp.Diff(want, got); diff != "" {
		e.T.Errorf("the orphans differ (-want +got)\n%s", diff)
	}
	return list
}
