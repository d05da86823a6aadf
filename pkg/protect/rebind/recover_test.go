package rebind

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/kube"
)

func TestRecoverTakesOnlyLostVolumes(t *testing.T) {
	const two, mixed = "a pool cluster=x, b pool cluster=x", "a pool cluster=x, b pool cluster=y claim=logs, c pool cluster="
	for name, c := range map[string]struct {
		scene
		Selection
		want, message string
	}{
		"own":              {scene{volumes: "a pool"}, Selection{}, "", ""},
		"no cluster":       {scene{volumes: "b pool plain cluster=, a pool cluster=x"}, Selection{}, "a b", ""},
		"trash":            {scene{volumes: "a trash cluster=x, b trash plain cluster=x"}, Selection{}, "a", ""},
		"bound":            {scene{volumes: two, pv: static}, Selection{}, "b", ""},
		"bound and named":  {scene{volumes: two, pv: static}, Selection{Volumes: []string{"p/a", "p/b"}}, "", `"p/a" matches no volume`},
		"no claim":         {scene{volumes: "a pool cluster=x claim="}, Selection{}, "", "--pv-yaml"},
		"several clusters": {scene{volumes: mixed}, Selection{}, "", "pass --cluster"},
		"chosen clusters":  {scene{volumes: mixed}, Selection{Clusters: []string{"x", UnknownCluster}}, "a c", ""},
		"chosen claim":     {scene{volumes: mixed}, Selection{Volumes: []string{"shop/logs"}}, "b", ""},
		"mistyped cluster": {scene{volumes: mixed}, Selection{Clusters: []string{"x", "z"}}, "", `"z" matches no volume`},
		"no list":          {scene{volumes: two, fails: "PVNames"}, Selection{}, "", "PVNames fails"},
		"no ID":            {scene{volumes: two, fails: "ID"}, Selection{}, "", "ID fails"},
		"silent pool":      {scene{volumes: two, fails: "list"}, Selection{}, "", "may be missing: pool p"},
		"busy once":        {scene{volumes: two, refusals: 1}, Selection{}, "b a", ""},
		"busy twice":       {scene{volumes: two, refusals: 3}, Selection{}, "b", "cannot recover shop/data: busy"},
	} {
		all := Confirmation{c.Selection, map[string]bool{"p/a": true, "p/b": true, "p/c": true}}
		p, err := c.binder().Recover(t.Context(), all, func(admin.Progress) {})
		message := p.Refusal + strings.Join(append(p.Warnings, p.Failures...), " ")
		if err != nil {
			message = err.Error()
		}
		if strings.Join(c.recovered, " ") != c.want || !strings.Contains(message, c.message) || c.message == "" && message != "" {
			t.Errorf("%s: recovered %q with %q, want %q with %q", name, c.recovered, message, c.want, c.message)
		}
	}
}

func TestRecoverSparesVolumesThatChangeAfterThePlan(t *testing.T) {
	s := &scene{volumes: "a pool cluster=x, b pool cluster=x"}
	b := s.binder()
	p, err := b.Plan(t.Context(), Selection{})
	if err != nil || len(p.Volumes) != 2 || len(s.recovered) > 0 {
		t.Fatalf("the plan is %+v, %v, and has recovered %q", p, err, s.recovered)
	}
	s.volumes += ", c pool cluster=x"
	p, err = b.Recover(t.Context(), p.Confirm(Selection{}), func(admin.Progress) { s.pv = kube.PV{Name: "b", VolumeID: "p/b"} })
	if err != nil || fmt.Sprint(s.recovered) != "[a]" || !strings.Contains(fmt.Sprint(p.Failures), "PersistentVolume b now names it") {
		t.Errorf("recovered %q: %+v, %v", s.recovered, p, err)
	}
}
