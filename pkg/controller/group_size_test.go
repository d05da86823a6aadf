package controller

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The error for a group that exceeds the property size limit suggests a fix.
func TestGroupsAreBounded(t *testing.T) {
	for _, c := range []struct {
		volumes int
		fits    bool
	}{{1, true}, {60, true}, {100, false}} {
		g := &group{id: volume.GroupID{Pool: "tank", Component: "g"}, created: time.Now(), record: groupRecord{Name: "g", Members: map[string]groupMember{}}}
		for i := range c.volumes {
			g.record.Members[fmt.Sprintf("pvc-00000000-0000-0000-0000-%012d", i)] = groupMember{UUID: strings.Repeat("0", 32), Bytes: volume.MaxBytes}
		}
		marks, err := g.record.settings(g.created, g.claims)
		if c.fits {
			if err != nil {
				t.Errorf("%d volumes: %v", c.volumes, err)
			}
			for _, m := range marks {
				if len(m.Value) > maxProperty {
					t.Errorf("%d volumes: %s has %d bytes", c.volumes, m.Name, len(m.Value))
				}
			}
			continue
		}
		if fault.Kind(err) != fault.Invalid || !strings.Contains(err.Error(), "several groups") {
			t.Errorf("%d volumes: %v", c.volumes, err)
		}
	}
}
