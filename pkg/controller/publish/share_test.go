package publish_test

import (
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestPublishRefusesAVersionThatTheServerHasDisabled(t *testing.T) {
	e := rig.New(t)
	rig.Must(t, os.WriteFile(e.Dir("nfs/proc/fs/nfsd/versions"), []byte("+3 +4 +4.1 -4.2\n"), 0o644))
	plain, older := e.MustCreate(rig.Request("plain", "nfs")), e.MustCreate(rig.With(rig.Request("older", "nfs"), "mountOptions", "nfsvers=4.1"))
	_, err := e.Publish(t.Context(), rig.To(plain, rig.NodeA))
	rig.WantKind(t, err, fault.Precondition, "vers4.2=y")
	if v, err := e.Get(t.Context(), plain.ID); err != nil || len(v.Nodes) > 0 {
		t.Errorf("the refused publish has left %v, %v", v.Nodes, err)
	}

	// As on the node, mount flags replace the parameter.
	r := rig.To(older, rig.NodeA)
	r.Capability.MountFlags = []string{"noatime"}
	_, err = e.Publish(t.Context(), r)
	rig.WantKind(t, err, fault.Precondition, "vers4.2=y")
	e.MustPublish(rig.To(older, rig.NodeA))
	r = rig.To(plain, rig.NodeA)
	r.Capability.MountFlags = []string{"hard, nfsvers = 3"}
	e.MustPublish(r)
}
