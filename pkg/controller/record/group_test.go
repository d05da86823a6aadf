package record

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
		g := Group{Name: "g", Members: map[string]GroupMember{}}
		for i := range c.volumes {
			g.Members[fmt.Sprintf("pvc-00000000-0000-0000-0000-%012d", i)] = GroupMember{UUID: strings.Repeat("0", 32), Bytes: volume.MaxBytes}
		}
		marks, err := g.Settings(time.Now(), nil)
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
