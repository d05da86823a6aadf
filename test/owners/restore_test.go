//go:build owners

package owners

import (
	"fmt"
	"path"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// newBackedUpApp deploys the claim data, and backs up its text "good". It returns the name of the volume too.
func (s *site) newBackedUpApp(t *testing.T, tool string) (*app, string) {
	a := s.newApp(t, tool, map[string]*claim{"data": {class: "tarn"}})
	a.deploy()
	name := oldName()
	r := rig.With(rig.Sized(rig.OwnedBy("data", a.namespace, name), 1<<30, 0), "backup", "offsite")
	r.Name, r.Capabilities = name, []volume.Capability{rig.Mounted(volume.SingleNodeWriter)}
	a.provide("data", name, fmt.Sprintf("{driver: %s, volumeHandle: %s}", tarnDriver, s.host.MustCreate(r).ID))
	s.host.WriteData(name, volume.NFS, "good")
	a.plugin("backup run data")
	return a, name
}

// wantText compares the data that a claim is bound to.
func (a *app) wantText(name, want string) {
	a.t.Helper()
	a.await(a.t, a.namespace, "pvc/"+name, "{.status.phase}", "Bound")
	id := a.kubectl(a.t, "get", "pv", a.field(name, "{.spec.volumeName}"), "--output=jsonpath={.spec.csi.volumeHandle}")
	if got := a.data.Read(rig.Parent + "/" + path.Base(id)); got != want {
		a.t.Errorf("claim %s has %q, want %q", name, got, want)
	}
}

func replaceAndUndo(t *testing.T, s *site, tool string) {
	a, name := s.newBackedUpApp(t, tool)
	s.host.WriteData(name, volume.NFS, "bad")
	versions := func() string {
		return a.kubectl(t, "get", "--namespace="+a.namespace, "pvc/data", "pv/"+name, "--output=jsonpath={.items[*].metadata.resourceVersion}")
	}
	for _, step := range []struct{ flag, text string }{{"--replace", "good"}, {"--undo", "bad"}} {
		before := versions()
		a.plugin("backup restore data --yes " + step.flag)
		if versions() != before {
			t.Errorf("%s has changed the claim or its PersistentVolume", step.flag)
		}
		a.deploysAsBefore()
		a.wantText("data", step.text)
	}
}

// The cluster and the volume are lost. The tool then creates the claim, as the manual describes.
func restoreAfterALoss(t *testing.T, s *site, tool string) {
	a, name := s.newBackedUpApp(t, tool)
	a.kubectl(t, "delete", "--namespace="+a.namespace, "pvc/data", "pv/"+name)
	a.kubectl(t, "delete", "--namespace="+a.namespace, "secrets", "--all") // Helm's record of the release
	s.host.DeleteAll(name)
	const line = "backup restore --storage-class tarn --pv-only --apply"
	a.plugin(line)
	a.deploy()
	a.wantText("data", "good")
	a.deploysAsBefore()
}

// A claim from --apply has no owner yet. Helm refuses to adopt it, but kubectl and Flux do not.
func adoptACopy(t *testing.T, s *site, tool string) {
	a, _ := s.newBackedUpApp(t, tool)
	a.plugin("backup restore data --as copy --apply")
	a.wantText("copy", "good")
	a.claims["copy"] = &claim{class: "tarn"}
	a.deploysAsBefore()
}

func discardACopy(t *testing.T, s *site) {
	a, _ := s.newBackedUpApp(t, "flux-force")
	before := a.identities()
	a.plugin("backup restore data --as trial --apply")
	a.wantText("trial", "good")
	pv := a.field("trial", "{.spec.volumeName}")
	a.wantRefusal("backup discard data --yes", "copy")
	a.plugin("backup discard trial --yes")
	if left := a.kubectl(t, "get", "--ignore-not-found", "pv", pv); left != "" || a.identities() != before {
		t.Errorf("the cluster has:\n%s%s", left, a.identities())
	}
	a.wantText("data", "good")
}
