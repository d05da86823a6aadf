//go:build owners

package owners

import (
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// follow runs the kubectl commands in a section of a page.
func (a *app) follow(page, anchor string, names *strings.Replacer) {
	text, err := os.ReadFile("../../docs/" + page)
	rig.Must(a.t, err)
	for _, block := range markdown.Parse(string(text)).Section(anchor) {
		for line := range strings.Lines(markdown.Unchain(block.Text)) {
			commands, err := markdown.Split(strings.TrimSpace(names.Replace(line)))
			rig.Must(a.t, err)
			a.kubectl(a.t, commands[0][1:]...)
		}
	}
}

func moveToAnotherNamespace(t *testing.T, s *site) {
	from, name := s.newBackedUpApp(t, "kubectl")
	s.host.WriteData(name, volume.NFS, "later")
	from.plugin("snapshots create data --name before-the-move")
	to := *from
	to.namespace += "-store"
	s.kubectl(t, "create", "namespace", to.namespace)

	from.follow("operations.md", "move-a-claim-to-another-namespace", strings.NewReplacer("pvc-1", name, "shop", from.namespace, "store", to.namespace))
	to.deploy()
	to.wantText("data", "later")

	// The daemon does the next three steps by itself.
	v := report.Entry{ID: "tank/" + name, UUID: s.host.Property(rig.Parent+"/"+name, volume.PropUUID), Owner: volume.Owner{Volume: name}}
	api, err := kube.Open(s.Path("admin"))
	rig.Must(t, err)
	binding, err := kube.ReadBinding(t.Context(), api, tarnDriver, v)
	rig.Must(t, err)
	rig.Must(t, s.host.Provisioner().RecordClaim(t.Context(), binding))
	to.plugin("backup run data")

	if history := to.plugin("describe data"); strings.Count(history, "--replace --from "+v.UUID) != 2 || !strings.Contains(history, "before-the-move") {
		t.Errorf("the history is incomplete:\n%s", history)
	}
	if list := from.plugin("backup list data"); strings.Contains(list, name) {
		t.Errorf("the former name still has backups:\n%s", list)
	}
	to.plugin("clone data before-the-move --as earlier --apply")
	to.wantText("earlier", "later")
}
