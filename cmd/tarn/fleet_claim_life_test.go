package main

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

// moveToStore gives a volume the claim store/data.
func (h *routedHost) moveToStore(name string) {
	binding := report.Binding{VolumeID: h.pool + "/" + name, UUID: h.uuid(name), Namespace: "store", Claim: "data", PersistentVolume: name}
	rig.Must(h.T, h.Provisioner().RecordClaim(h.T.Context(), binding))
}

func (h *routedHost) runPod(name string) {
	h.MustPublish(rig.To(volume.Volume{ID: h.pool + "/" + name}, rig.NodeA))
	rig.Must(h.T, h.Unpublish(h.T.Context(), h.pool+"/"+name, rig.NodeA))
}

func backedUpClaim(name string) provision.CreateRequest {
	return rig.Sized(claims.Request(name, volume.NFS, "backup", "offsite", "pool", "a"), 2*rig.MiB, 0)
}

// siteWithClaim has the claim shop/data with the volume a/pvc-1 and one backup.
func siteWithClaim(t *testing.T) (routerSite, *routedHost, *claims.Cluster) {
	s, a, cluster := siteOf(t, newRepository(), "production", "first")
	s.prints("backup run")
	return s, a, cluster
}

func siteOf(t *testing.T, r repository, installation, clusterName string) (routerSite, *routedHost, *claims.Cluster) {
	s := newRouterSite(t)
	a := s.add("a", r, installation)
	cluster := &claims.Cluster{T: t, Name: clusterName}
	cluster.Connect(a.Env, a.backups, time.Minute)
	cluster.Bind(backedUpClaim("pvc-1"), "")
	a.runPod("pvc-1")
	a.WriteData("pvc-1", volume.NFS, "early")
	return s, a, cluster
}

// endSecond returns a time for --at that selects the backups so far, and no later one.
func endSecond(t *testing.T) string {
	at := time.Now().UTC().Format(time.RFC3339)
	poll.Until(t, "the next second", func() bool { return time.Now().UTC().Format(time.RFC3339) != at })
	return at
}

func TestAMovedClaimRestoresIntoItsNewNamespace(t *testing.T) {
	s, a, _ := siteWithClaim(t)
	at := endSecond(t)
	a.moveToStore("pvc-1")
	a.WriteData("pvc-1", volume.NFS, "late")
	s.prints("backup run")
	a.wantText(s.prints("backup restore store/data --as trial --at "+at, "namespace: store", "!namespace: shop"), "early")
	rig.Must(t, a.Delete(t.Context(), "a/pvc-1"))
	s.prints("trash empty --yes")
	a.wantText(s.prints("backup restore store/data --at "+at, "namespace: store", "!namespace: shop"), "early")
}

func TestReplacedDataFollowsItsMovedClaim(t *testing.T) {
	s, a, cluster := siteWithClaim(t)
	replaced := a.uuid("pvc-1")
	a.WriteData("pvc-1", volume.NFS, "damaged")
	s.prints("backup restore shop/data --replace --yes")
	a.moveToStore("pvc-1")
	a.runPod("pvc-1")
	s.prints("backup run")

	_, err := cluster.Try(backedUpClaim("pvc-2"))
	rig.WantKind(t, err, fault.Exists, "has moved to store/data", "`tarn clone "+replaced+" tarn-trash`", volume.RebindAnnotation+"=empty")
	a.wantText(s.prints("clone "+replaced+" tarn-trash", "namespace: store", "!namespace: shop"), "damaged")
	cluster.Annotation = volume.RebindEmpty
	cluster.Bind(backedUpClaim("pvc-2"), "has an empty volume")
	a.WantData("pvc-1", volume.NFS, "early")
}

func TestProtectFindsTheBackupsJustAfterARebind(t *testing.T) {
	s, a, cluster := siteWithClaim(t)
	s.prints("backup run")
	rig.Must(t, a.Delete(t.Context(), "a/pvc-1"))
	cluster.Bind(backedUpClaim("pvc-2"), "from the trash")
	s.fails("protect shop/data --backups yearly=1", "destroys 2 of its 2 backups")
}

func TestProtectCountsTheBackupsFromBeforeAMove(t *testing.T) {
	s, a, _ := siteWithClaim(t)
	a.moveToStore("pvc-1")
	s.prints("backup run")
	s.prints("backup restore store/data --replace --yes")
	s.prints("backup run")
	s.fails("protect store/data --backups yearly=1", "of its 3 backups")
}

func TestARestoreOfAnEarlierBackupKeepsTheLaterSchedules(t *testing.T) {
	s, a, _ := siteWithClaim(t)
	at := endSecond(t)
	s.prints("protect shop/data --backups last=3,daily=90 --snapshots daily=80 --yes")
	s.prints("backup run")
	rig.Must(t, a.Delete(t.Context(), "a/pvc-1"))
	s.prints("trash empty --yes")
	s.prints("backup restore shop/data --at " + at)
	s.prints("protect shop/data", "daily=80", "daily=90")
}

func TestTheHistoryOfADeletedClaimLacksAnotherClustersData(t *testing.T) {
	shared := newRepository()
	staging, host, _ := siteOf(t, shared, "", "staging")
	production, other, _ := siteOf(t, shared, "", "production")
	for range 2 {
		endSecond(t)
		staging.prints("backup run")
		endSecond(t)
		production.prints("backup run")
	}
	own := host.uuid("pvc-1")
	rig.Must(t, host.Delete(t.Context(), "a/pvc-1"))
	staging.fails("describe shop/data", "backup restore "+own, "!"+other.uuid("pvc-1"))
}

func TestARepeatedRefreshFromAnotherInstallationGetsItsNewerData(t *testing.T) {
	shared := newRepository()
	production, source, _ := siteOf(t, shared, "production", "first")
	production.prints("backup run")
	staging := newRouterSite(t)
	host := staging.add("a", shared, "staging")
	staging.prints("backup restore shop/data --installation production")
	host.runPod("pvc-1")
	for _, text := range []string{"monday", "tuesday"} {
		source.WriteData("pvc-1", volume.NFS, text)
		production.prints("backup run")
		staging.prints("backup restore shop/data --replace --installation production --yes")
		host.WantData("pvc-1", volume.NFS, text)
	}
}
