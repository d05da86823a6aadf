package controller_test

import (
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestPublishRefusesAVersionThatTheServerHasDisabled(t *testing.T) {
	e := newEnv(t)
	must(t, os.WriteFile(e.Dir("nfs/proc/fs/nfsd/versions"), []byte("+3 +4 +4.1 -4.2\n"), 0o644))
	plain, older := e.create(request("plain", "nfs")), e.create(with(request("older", "nfs"), "mountOptions", "nfsvers=4.1"))
	_, err := e.Publish(t.Context(), to(plain, nodeA))
	wantKind(t, err, fault.Precondition, "vers4.2=y")
	if v, err := e.Get(t.Context(), plain.ID); err != nil || len(v.Nodes) > 0 {
		t.Errorf("the refused publish has left %v, %v", v.Nodes, err)
	}

	// As on the node, mount flags replace the parameter.
	r := to(older, nodeA)
	r.Capability.MountFlags = []string{"noatime"}
	_, err = e.Publish(t.Context(), r)
	wantKind(t, err, fault.Precondition, "vers4.2=y")
	e.publish(to(older, nodeA))
	r = to(plain, nodeA)
	r.Capability.MountFlags = []string{"hard, nfsvers = 3"}
	e.publish(r)
}
