package pool_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
	"github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAReadOnlyParentIsNamed(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		used, idle, own := e.MustCreate(rig.Request("used", protocol)), e.MustCreate(rig.Request("idle", protocol)), e.MustCreate(rig.Request("own", protocol))
		e.MustPublish(rig.To(used, rig.NodeA))
		rig.Must(t, e.Pool.Put(rig.Parent, "readonly", "on"))
		rig.Must(t, e.Pool.Put(rig.Parent+"/own", "readonly", "off"))

		_, err := e.Create(t.Context(), rig.Request("new", protocol))
		rig.WantKind(t, err, fault.Unavailable, "zfs set readonly=off "+rig.Parent)
		_, err = e.Publish(t.Context(), rig.To(idle, rig.NodeA))
		rig.WantKind(t, err, fault.Precondition, "zfs set readonly=off "+rig.Parent)
		reader := rig.To(idle, rig.NodeA)
		reader.ReadOnly = true
		for _, r := range []publish.Request{reader, rig.To(used, rig.NodeA), rig.To(own, rig.NodeA)} {
			e.MustPublish(r)
		}
	})
}

func TestAZonedParentIsNamed(t *testing.T) {
	e := rig.New(t)
	rig.Must(t, e.Pool.Put(rig.Parent, "zoned", "on"))
	_, err := e.Create(t.Context(), rig.Request("share", volume.NFS))
	rig.WantKind(t, err, fault.Unavailable, "zfs set zoned=off "+rig.Parent)
	e.MustCreate(rig.Request("disk", volume.ISCSI))
}

func TestVolumesFollowTheParentBetweenReconciles(t *testing.T) {
	e := rig.New(t)
	dir := filepath.Join(t.TempDir(), "moved")
	for property, value := range map[string]string{"mountpoint": dir, "atime": "off", "sharesmb": "on"} {
		rig.Must(t, e.Pool.Put(rig.Parent, property, value))
	}
	v := e.MustCreate(rig.Request("v", volume.NFS))
	e.MustPublish(rig.To(e.MustCreate(rig.With(rig.Request("timed", volume.NFS), "zfs.atime", "on")), rig.NodeA))
	if got := e.MustPublish(rig.To(v, rig.NodeA))["share"]; got != dir+"/v" {
		t.Errorf("the share is %s", got)
	}
	for range 2 {
		if e.Pool.Atime(rig.Parent+"/v") || !e.Pool.Atime(rig.Parent+"/timed") {
			t.Error("a volume is mounted with the wrong atime option")
		}
		e.WantHealth(v.ID)
		e.PowerCycle()
	}
	d, err := e.Pool.Get(t.Context(), rig.Parent+"/v")
	if shared, _ := d.Value("sharesmb"); shared != "off" {
		t.Errorf("sharesmb is %q: %v", shared, err)
	}
}

func TestParametersThatZFSRefusesOrIgnores(t *testing.T) {
	log, entries := test.NewNullLogger()
	e := rig.New(t, rig.WithKMS(t), func(c *controller.Config) { c.Log = log })
	wantWarning := func(text string) {
		t.Helper()
		var got string
		for _, entry := range entries.AllEntries() {
			if cause, ok := entry.Data["cause"].(string); ok && entry.Level == logrus.WarnLevel {
				got += cause
			}
		}
		if entries.Reset(); !strings.Contains(got, text) || text == "" && got != "" {
			t.Errorf("the warnings are %q, want %q", got, text)
		}
	}
	e.MustCreate(rig.With(rig.With(rig.Request("plain", "nfs"), "zfs.copies", "3"), "zfs.checksum", "sha512"))
	wantWarning("")
	rig.Must(t, e.Modify(t.Context(), "tank/plain", map[string]string{"zfs.dedup": "on"}))
	wantWarning("replaces zfs.checksum")
	e.MustCreate(rig.Encrypted("three", "nfs", "zfs.copies", "3"))
	wantWarning("at most 2 copies")
	e.MustCreate(rig.Encrypted("tiny", "iscsi", "zfs.volblocksize", "512", "zfs.compression", "lz4"))
	wantWarning("single sector")
	rig.WantKind(t, e.Modify(t.Context(), "tank/tiny", map[string]string{"zfs.copies": "3"}), fault.Invalid, "3 copies")
}
