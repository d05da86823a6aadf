package publish_test

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestPublishAndUnpublish(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.WantOpened()
		info := e.MustPublish(rig.To(v, rig.NodeA))
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		if diff := cmp.Diff(info, e.MustPublish(rig.To(v, rig.NodeA))); diff != "" {
			t.Errorf("the retry's result differs:\n%s", diff)
		}
		_, err := e.Publish(t.Context(), rig.To(v, rig.NodeB))
		rig.WantKind(t, err, fault.Precondition, "worker-a")
		rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "worker-a")
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeB)) // it is not published there
		e.WantOpened(rig.Opening(protocol, rig.NodeA))
		for range 2 {
			rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
			e.WantOpened()
		}
		e.MustPublish(rig.To(v, rig.NodeB))
		e.WantOpened(rig.Opening(protocol, rig.NodeB))
		rig.Must(t, e.Unpublish(t.Context(), v.ID, ""))
		e.WantOpened()
		rig.Must(t, e.Delete(t.Context(), v.ID))
		rig.Must(t, e.Delete(t.Context(), v.ID))
		e.WantDatasets()
		if left := append(e.ExportFiles(), e.Exports()...); len(left) > 0 {
			t.Errorf("left: %q", left)
		}
	})
}

func TestIncompatiblePublication(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "iscsi"))
	e.MustPublish(rig.To(v, rig.NodeA))
	mode, typ, readOnly := rig.To(v, rig.NodeA), rig.To(v, rig.NodeA), rig.To(v, rig.NodeA)
	mode.Capability.Mode = volume.SingleNodeReaderOnly
	typ.Capability.Type = volume.Block
	readOnly.ReadOnly = true
	for says, r := range map[string]publish.Request{"access mode": mode, "access type": typ, "readonly": readOnly} {
		_, err := e.Publish(t.Context(), r)
		rig.WantKind(t, err, fault.Exists, says, "unpublish it first")
	}
	e.WantOpened("worker-a")
}

// Each case checks whether a volume can be published to two nodes at once.
func TestTwoNodes(t *testing.T) {
	const (
		rwx = volume.MultiNodeMultiWriter
		rox = volume.MultiNodeReaderOnly
		rw1 = volume.MultiNodeSingleWriter
		rwo = volume.SingleNodeWriter
	)
	type grant struct {
		mode     volume.AccessMode
		readOnly bool
	}
	cases := []struct {
		name, protocol string
		typ            volume.AccessType
		a, b           grant
		ok             bool
	}{
		{"writers", "nfs", volume.Mount, grant{rwx, false}, grant{rwx, false}, true},
		{"readers", "nfs", volume.Mount, grant{rox, false}, grant{rox, false}, true},
		{"one writer and a reader", "nfs", volume.Mount, grant{rw1, false}, grant{rw1, true}, true},
		{"a reader and one writer", "nfs", volume.Mount, grant{rw1, true}, grant{rw1, false}, true},
		{"two of one writer", "nfs", volume.Mount, grant{rw1, false}, grant{rw1, false}, false},
		{"one writer and many", "nfs", volume.Mount, grant{rw1, false}, grant{rwx, false}, false},
		{"one node first", "nfs", volume.Mount, grant{rwo, false}, grant{rwx, false}, false},
		{"one node second", "nfs", volume.Mount, grant{rwx, false}, grant{rwo, false}, false},
		{"one node reads", "nfs", volume.Mount, grant{volume.SingleNodeReaderOnly, false}, grant{rox, false}, false},
		{"readers of a disk", "iscsi", volume.Mount, grant{rox, false}, grant{rox, false}, true},
		{"writers of a device", "iscsi", volume.Block, grant{rwx, false}, grant{rwx, false}, true},
		{"a writer and a reader of a device", "iscsi", volume.Block, grant{rwx, false}, grant{rox, false}, true},
	}
	for _, c := range cases {
		t.Run(c.protocol+" "+c.name, func(t *testing.T) {
			e := rig.New(t)
			v := e.MustCreate(rig.Request("v", c.protocol))
			ask := func(node string, g grant) error {
				_, err := e.Publish(t.Context(), publish.Request{VolumeID: v.ID, NodeID: node, ReadOnly: g.readOnly, Capability: volume.Capability{Type: c.typ, Mode: g.mode}})
				return err
			}
			rig.Must(t, ask(rig.NodeA, c.a))
			err := ask(rig.NodeB, c.b)
			if !c.ok {
				rig.WantKind(t, err, fault.Precondition, "worker-a")
				if len(e.Opened()) != 1 {
					t.Errorf("open to %q", e.Opened())
				}
				return
			}
			rig.Must(t, err)
			if len(e.Opened()) != 2 {
				t.Errorf("open to %q", e.Opened())
			}
			rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
			if open := e.Opened(); len(open) != 1 || strings.Contains(open[0], "worker-a") || strings.Contains(open[0], "192.0.2.21") {
				t.Errorf("open to %q", open)
			}
			rig.WantKind(t, e.Delete(t.Context(), v.ID), fault.Precondition, "worker-b")
		})
	}
}

// A disk with a filesystem has several readers or one writer, also where the
// mode would allow more.
func TestFilesystemOnADiskHasOneWriter(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "iscsi"))
	r := rig.To(v, rig.NodeA)
	r.Capability.Mode = volume.MultiNodeMultiWriter
	_, err := e.Publish(t.Context(), r)
	rig.WantKind(t, err, fault.Invalid)
	e.WantOpened()
}

// The server grants no more than was asked.
func TestReadOnlyPublication(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	r := rig.To(v, rig.NodeA)
	r.ReadOnly = true
	if info := e.MustPublish(r); info["readonly"] != "true" {
		t.Errorf("the publish context is %v", info)
	}
	e.WantOpened("v 192.0.2.21 ro")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	r.ReadOnly, r.Capability.Mode = false, volume.SingleNodeReaderOnly
	e.MustPublish(r)
	e.WantOpened("v 192.0.2.21 ro")
}

// Nodes are identified by name. New addresses replace the old ones, and an old id still
// unpublishes.
func TestNodeWithNewAddresses(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		e.MustPublish(rig.To(v, rig.NodeA))
		moved := "worker-a@192.0.2.121,2001:db8::1"
		e.MustPublish(rig.To(v, moved))
		if protocol == volume.NFS {
			e.WantOpened("v 192.0.2.121 rw", "v 2001:db8::1 rw")
		} else {
			e.WantOpened("worker-a")
		}
		list, _, err := e.List(t.Context(), 0, "")
		rig.Must(t, err)
		if diff := cmp.Diff([]string{moved}, list[0].Nodes); diff != "" {
			t.Error(diff)
		}
		rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
		e.WantOpened()
	})
}

func TestUnknownVolumesAndNodes(t *testing.T) {
	e := rig.New(t, func(c *controller.Config) { c.NodeNetworks = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/25")} })
	v := e.MustCreate(rig.Request("v", "nfs"))
	for _, node := range []string{"x", "worker-a", "worker-a@", "worker-a@name", "Worker@192.0.2.1", "a@127.0.0.1", "a@192.0.2.200", "a@192.0.2.1,198.51.100.1", "a@0.0.0.0", "a@*"} {
		_, err := e.Publish(t.Context(), rig.To(v, node))
		rig.WantKind(t, err, fault.NotFound, "unknown")
	}
	_, err := e.Publish(t.Context(), rig.To(v, ""))
	rig.WantKind(t, err, fault.Invalid)
	for _, id := range []string{"tank/none", "other/v", "tank/../v", "tank/.tombstones", "v", "/v", "tank/v@snap", "tank/v/w"} {
		_, err := e.Publish(t.Context(), rig.To(volume.Volume{ID: id}, rig.NodeA))
		rig.WantKind(t, err, fault.NotFound)
		rig.WantKind(t, e.Unpublish(t.Context(), id, rig.NodeA), fault.NotFound)
		rig.Must(t, e.Delete(t.Context(), id))
	}
	rig.WantKind(t, e.Unpublish(t.Context(), v.ID, "x"), fault.NotFound)
	rig.WantKind(t, e.Delete(t.Context(), ""), fault.Invalid)
	// A node can be unpublished even if its network is no longer allowed.
	rig.Must(t, e.Unpublish(t.Context(), v.ID, "worker-a@198.51.100.1"))
	e.WantOpened()
	e.WantDatasets("v")
}

func secretsMode(c *controller.Config) { c.Pools[0].CHAP = volume.CHAPSecrets }

// CHAP credentials from a secret are stored while the volume is published. Without them, the
// node has no access.
func TestSecrets(t *testing.T) {
	e := rig.New(t, secretsMode)
	v := e.MustCreate(rig.Request("v", "iscsi"))
	_, err := e.Publish(t.Context(), rig.To(v, rig.NodeA))
	rig.WantKind(t, err, fault.Invalid, "node.session.auth.username")
	e.WantOpened()
	r := rig.To(v, rig.NodeA)
	r.Secrets = map[string]string{"node.session.auth.username": "user", "node.session.auth.password": "sixteen-letters!"}
	if info := e.MustPublish(r); info["chap"] != "secrets" || strings.Contains(strings.Join(values(info), " "), "sixteen") {
		t.Errorf("the publish context is %v", info)
	}
	e.WantOpened("worker-a")
	files, err := os.ReadDir(e.Dir("chap"))
	rig.Must(t, err)
	if len(files) != 1 {
		t.Fatalf("%d files are kept", len(files))
	}
	if st, err := files[0].Info(); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	// After a reboot, the export is restored from the stored credentials.
	rig.Must(t, e.LoseConfigfs(t.Context()))
	e.Start()
	e.WantOpened("worker-a")
	// Without the credentials file, the node gets no access.
	rig.Must(t, e.LoseConfigfs(t.Context()))
	rig.Must(t, os.RemoveAll(e.Dir("chap")))
	e.Start()
	e.WantOpened()
	e.MustPublish(r)
	e.WantOpened("worker-a")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	e.WantOpened()
	if files, _ := os.ReadDir(e.Dir("chap")); len(files) > 0 {
		t.Errorf("the pair is still kept: %v", files)
	}
}

func values(m map[string]string) []string {
	var list []string
	for _, v := range m {
		list = append(list, v)
	}
	return list
}
