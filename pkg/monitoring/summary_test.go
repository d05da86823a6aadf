package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

func summarized() Sources {
	s := host()
	last := s.LastReconcile()
	last.Pools[0].Parent, last.Pools[0].State, last.Pools[0].Trash = "tank/csi", "ONLINE", report.Trash{Volumes: 2, FreeableBytes: 3, Evicted: 4}
	return Sources{
		Version: "v1", Children: s.Children, Ready: s.Ready, Stuck: func() error { return errors.New("a loop hangs") },
		LastReconcile: func() report.Reconcile { return last },
		Replicas: func() []report.Replica {
			return []report.Replica{{Pool: "tank", Role: report.RoleActive, Generation: 2}}
		},
	}
}

// The file is an answer of version 0.3.0 for the same state. Version 0.6.0 still reads and sends its fields.
func TestASummaryKeepsItsFields(t *testing.T) {
	old := []byte(read(t, "pkg/monitoring/testdata/summary-0.3.0.json"))
	var received status.Summary
	var want map[string]any
	if err := errors.Join(json.Unmarshal(old, &received), json.Unmarshal(old, &want)); err != nil {
		t.Fatal(err)
	}
	want["Problems"] = want["Problems"].([]any)[:1] // the others depend on the rules
	for name, sum := range map[string]status.Summary{"received": received, "sent": summarized().Summarize()} {
		var got any
		raw, err := json.Marshal(sum)
		if err := errors.Join(err, json.Unmarshal(raw, &got)); err != nil {
			t.Fatal(err)
		}
		wantValues(t, name, got, want)
	}
}

// wantValues checks that got has each value of want that is not empty.
func wantValues(t *testing.T, path string, got, want any) {
	switch want := want.(type) {
	case map[string]any:
		fields, _ := got.(map[string]any)
		for key, value := range want {
			wantValues(t, path+"."+key, fields[key], value)
		}
	case []any:
		list, _ := got.([]any)
		list = append(list, make([]any, len(want))...)
		for i, value := range want {
			wantValues(t, fmt.Sprint(path, ".", i), list[i], value)
		}
	default:
		if want != nil && want != "" && got != want {
			t.Errorf("%s is %v, want %v", path, got, want)
		}
	}
}
