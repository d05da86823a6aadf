package publish_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func publicationOf(t *testing.T, publishContext map[string]string) volume.PublicationID {
	t.Helper()
	c, err := volume.ParsePublishContext(publishContext)
	rig.Must(t, err)
	return c.Publication
}

func stored(t *testing.T, e *rig.Env, component string) *record.Volume {
	t.Helper()
	d, err := e.ZFS().Get(t.Context(), rig.Parent+"/"+component)
	rig.Must(t, err)
	r, _ := record.Read(volume.ID{Pool: "tank", Component: component}, d)
	return r
}

func TestEachPublicationHasALaterID(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		v := e.MustCreate(rig.Request("v", protocol))
		// The host's clock was far ahead once.
		last := volume.PublicationID(99_999_999_999_999)
		rig.Must(t, e.ZFS().Set(t.Context(), rig.Parent+"/v", zfs.Setting{Name: volume.PropLastPublication, Value: last.String()}))
		for range 3 {
			id := publicationOf(t, e.MustPublish(rig.To(v, rig.NodeA)))
			e.PowerCycle()
			if repeated := publicationOf(t, e.MustPublish(rig.To(v, rig.NodeA))); id <= last || repeated != id {
				t.Fatalf("after %d, the ID is %d, and %d in a repeated call", last, id, repeated)
			}
			rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
			last = id
		}
	})
}

func TestTheInitiatorOfAnEndedPublicationIsRefused(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "iscsi"))
	earlier := e.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	later := e.MustPublish(rig.To(v, rig.NodeA))
	acls, err := e.Configfs.List("target/iscsi/" + later[volume.KeyIQN] + "/tpgt_1/acls")
	rig.Must(t, err)
	if len(acls) != 1 || acls[0].Name != later[volume.KeyInitiator] || acls[0].Name == earlier[volume.KeyInitiator] {
		t.Errorf("the target admits %v, and the ended publication had %s", acls, earlier[volume.KeyInitiator])
	}
	if earlier[volume.KeySerial] != later[volume.KeySerial] {
		t.Error("the serial has changed, by which nodes remember a formatted disk")
	}
}

func TestFileHandlesChangeOnlyWithTheirPublication(t *testing.T) {
	e := rig.New(t)
	v := e.MustCreate(rig.Request("v", "nfs"))
	handles := func(node string) string {
		t.Helper()
		request := rig.To(v, node)
		request.Capability = rig.Mounted(volume.MultiNodeMultiWriter)
		e.MustPublish(request)
		name, _, _ := strings.Cut(node, "@")
		g, err := publish.GrantOf(stored(t, e, "v"), name)
		rig.Must(t, err)
		return g.FilesystemID
	}
	first, other := handles(rig.NodeA), handles(rig.NodeB)
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	second := handles(rig.NodeA)
	if second == first || second == other || handles(rig.NodeB) != other {
		t.Errorf("one node has had %s and %s, and the other %s and %s", first, second, other, handles(rig.NodeB))
	}
	_, address, _ := strings.Cut(rig.NodeA, "@")
	if shared := handles("another@" + address); shared != second {
		t.Errorf("a node at the same address has %s instead of %s, which would break one of the mounts", shared, second)
	}
}

func TestIDsWaitForTheOtherHosts(t *testing.T) {
	e := rig.New(t)
	areUpgraded := false
	e.Publisher().WaitForUpgrade(func() bool { return areUpgraded })
	v := e.MustCreate(rig.Request("v", "iscsi"))
	wantID := func(want bool, when string) {
		t.Helper()
		if id := publicationOf(t, e.MustPublish(rig.To(v, rig.NodeA))); id > 0 != want {
			t.Errorf("%s, the ID is %d", when, id)
		}
	}
	wantID(false, "before the upgrade")
	areUpgraded = true
	wantID(false, "in a publication that continues")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	wantID(true, "after the upgrade")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	areUpgraded = false
	wantID(true, "after a further host was listed")
}

func TestNodeAccessFollowsThePublications(t *testing.T) {
	e := rig.NewMovableHost(t)
	areUpgraded := false
	e.Publisher().WaitForUpgrade(func() bool { return areUpgraded })
	v := e.MustCreate(rig.Request("v", "iscsi"))
	want := func(node string, want report.NodeAccess) {
		t.Helper()
		if got, err := e.Publisher().NodeAccess(t.Context(), v.ID, node); got != want || err != nil {
			t.Errorf("%s has %+v, %v; want %+v", node, got, err, want)
		}
	}
	e.MustPublish(rig.To(v, rig.NodeA))
	want("worker-a", report.NodeAccess{IsPublished: true})
	areUpgraded = true
	want("worker-a", report.NodeAccess{IsPublished: true, ShutsOut: true})
	want("worker-b", report.NodeAccess{ShutsOut: true})
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	want("worker-a", report.NodeAccess{ShutsOut: true})

	// A host that cannot read the volume must not say that the access has ended.
	e.MustPublish(rig.To(v, rig.NodeA))
	e.Pool.FailNth(1, errors.New("I/O error"))
	if got, err := e.Publisher().NodeAccess(t.Context(), v.ID, "worker-a"); err == nil {
		t.Errorf("a failed read gives %+v", got)
	}
	rig.Must(t, e.DrainPool(true))
	if got, err := e.Publisher().NodeAccess(t.Context(), v.ID, "worker-a"); err == nil {
		t.Errorf("a drained pool answers %+v", got)
	}
}

func TestOnlyTheDisksOwnPropertiesProveAnEnd(t *testing.T) {
	e := rig.NewMovableHost(t)
	v := e.MustCreate(rig.KeptFor7d(rig.Request("v", "iscsi")))
	publishNow := func() volume.Access {
		info := e.MustPublish(rig.To(v, rig.NodeA))
		return volume.Access{VolumeID: v.ID, Serial: info[volume.KeySerial], Node: "worker-a", Publication: publicationOf(t, info)}
	}
	want := func(a volume.Access, hasEnded bool, what string) {
		t.Helper()
		if got, err := e.Publisher().HasEnded(t.Context(), a); got != hasEnded || err != nil {
			t.Errorf("%s: got %t, %v", what, got, err)
		}
	}
	first := publishNow()
	e.WantCommands("the question about a current publication", 0, func() { want(first, false, "a current publication") })
	e.Pools().Publications().Forget("tank")
	want(first, false, "a current publication that is not cached")
	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	want(first, true, "an ended publication")

	second := publishNow()
	want(first, true, "a replaced publication")
	want(second, false, "its successor")
	later, otherDisk, missing := second, first, first
	later.Publication++
	want(later, false, "a publication that this copy has not seen")
	otherDisk.Serial = volume.NewUUID()
	want(otherDisk, false, "another disk with the volume's ID")
	missing.VolumeID, missing.Serial = "tank/missing", volume.NewUUID()
	want(missing, false, "a missing volume")

	rig.Must(t, e.Unpublish(t.Context(), v.ID, rig.NodeA))
	rig.Must(t, e.Delete(t.Context(), v.ID))
	want(second, true, "a volume in the trash")
	rig.Must(t, e.DrainPool(true))
	if got, _ := e.Publisher().HasEnded(t.Context(), second); got {
		t.Error("a host that has drained the pool reports an end")
	}
}
