package controller_test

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
)

func TestAReadOnlyParentIsNamed(t *testing.T) {
	eachProtocol(t, func(t *testing.T, e *env, protocol string) {
		used, idle, own := e.create(request("used", protocol)), e.create(request("idle", protocol)), e.create(request("own", protocol))
		e.publish(to(used, nodeA))
		must(t, e.Pool.Put(parent, "readonly", "on"))
		must(t, e.Pool.Put(parent+"/own", "readonly", "off"))

		_, err := e.Create(t.Context(), request("new", protocol))
		wantKind(t, err, fault.Unavailable, "zfs set readonly=off "+parent)
		_, err = e.Publish(t.Context(), to(idle, nodeA))
		wantKind(t, err, fault.Precondition, "zfs set readonly=off "+parent)
		reader := to(idle, nodeA)
		reader.ReadOnly = true
		for _, r := range []publish.Request{reader, to(used, nodeA), to(own, nodeA)} {
			e.publish(r)
		}
	})
}

func TestAZonedParentIsNamed(t *testing.T) {
	e := newEnv(t)
	must(t, e.Pool.Put(parent, "zoned", "on"))
	_, err := e.Create(t.Context(), request("share", volume.NFS))
	wantKind(t, err, fault.Unavailable, "zfs set zoned=off "+parent)
	e.create(request("disk", volume.ISCSI))
}

func TestVolumesFollowTheParentBetweenReconciles(t *testing.T) {
	e := newEnv(t)
	dir := filepath.Join(t.TempDir(), "moved")
	for property, value := range map[string]string{"mountpoint": dir, "atime": "off", "sharesmb": "on"} {
		must(t, e.Pool.Put(parent, property, value))
	}
	v := e.create(request("v", volume.NFS))
	e.publish(to(e.create(with(request("timed", volume.NFS), "zfs.atime", "on")), nodeA))
	if got := e.publish(to(v, nodeA))["share"]; got != dir+"/v" {
		t.Errorf("the share is %s", got)
	}
	for range 2 {
		if e.Pool.Atime(parent+"/v") || !e.Pool.Atime(parent+"/timed") {
			t.Error("a volume is mounted with the wrong atime option")
		}
		e.wantHealth(v.ID)
		e.powerCycle()
	}
	d, err := e.Pool.Get(t.Context(), parent+"/v")
	if shared, _ := d.Value("sharesmb"); shared != "off" {
		t.Errorf("sharesmb is %q: %v", shared, err)
	}
}

func TestParametersThatZFSRefusesOrIgnores(t *testing.T) {
	log, entries := test.NewNullLogger()
	e := newEnv(t, withPlugin(t), func(c *controller.Config) { c.Log = log })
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
	e.create(with(with(request("plain", "nfs"), "zfs.copies", "3"), "zfs.checksum", "sha512"))
	wantWarning("")
	must(t, e.Modify(t.Context(), "tank/plain", map[string]string{"zfs.dedup": "on"}))
	wantWarning("replaces zfs.checksum")
	e.create(withKey("three", "nfs", "zfs.copies", "3"))
	wantWarning("at most 2 copies")
	e.create(withKey("tiny", "iscsi", "zfs.volblocksize", "512", "zfs.compression", "lz4"))
	wantWarning("single sector")
	wantKind(t, e.Modify(t.Context(), "tank/tiny", map[string]string{"zfs.copies": "3"}), fault.Invalid, "3 copies")
}
