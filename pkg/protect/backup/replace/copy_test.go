package replace

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// waitingCopy returns the name of the only restored copy.
func (h *host) waitingCopy() string {
	names := h.Datasets()
	return names[slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "restored-") })]
}

func TestCancelKeepsTheLastCopyOfAnExpiredBackup(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	c := h.mustPrepare(replacing(id))
	name := h.waitingCopy()
	h.backUp()
	_, err := h.service.Backups.Forget(t.Context(), backup.ForgetRequest{Apply: true, Confirmed: []string{c.Items[0].Backup}}, silent)
	rig.Must(t, err)
	if _, warnings, err := h.service.Cancel(t.Context(), Cancellation{Volumes: []string{id}}); err != nil || len(warnings) != 1 {
		t.Fatal(warnings, err)
	}
	_, err = h.Trash().Restore(t.Context(), h.Trashed(name))
	rig.Must(t, err)
	h.mustRun(replacing(id))
	h.wantTexts("good", id)
}

func TestPlaintextKeepsTarnsKey(t *testing.T) {
	h := newHost(t)
	h.AddKMS("main")
	h.connect()
	id := h.damaged("a", volume.NFS, "encryption", "on")
	req := Request{Volumes: []string{id}, Plaintext: true}
	h.mustPrepare(req)
	h.wantRefusal(replacing(id), "earlier command with --replace --plaintext")
	h.mustRun(req)
	if h.volume(id).Dataset.EncryptionRoot() == "" {
		t.Error("the volume has lost its encryption")
	}
}

func TestACopyStillWaitsAfterARebind(t *testing.T) {
	h := newHost(t)
	cluster := &claims.Cluster{T: t, Name: "first"}
	cluster.Connect(h.Env, h.service.Backups, time.Minute)
	claim := func(name string) provision.CreateRequest {
		return rig.Sized(claims.Request(name, volume.NFS, "backup", "offsite"), size, 0)
	}
	id := cluster.Bind(claim("pvc-1"), "").ID
	h.use(id)
	h.write(id, "good")
	h.backUp()
	h.write(id, "bad")
	h.mustPrepare(replacing(id))
	rig.Must(t, h.Delete(t.Context(), id))
	id = cluster.Bind(claim("pvc-2"), "from the trash").ID
	h.backUp()
	h.mustRun(replacing(id))
	h.wantTexts("good", id)
}

func TestIncompleteAlsoTakesTheCompleteCopies(t *testing.T) {
	h := newHost(t)
	files, disk := h.MustCreate(request("a", volume.NFS)).ID, h.MustCreate(request("b", volume.ISCSI)).ID
	for _, text := range []string{"good", "bad"} {
		h.write(files, text)
		h.write(disk, text)
		if text == "good" {
			h.backUp()
		}
	}
	h.repo.Unwritable = volume.Missing{Files: []string{"long"}}
	req := replacing(files, disk)
	h.mustPrepare(req)
	h.wantRefusal(req, "pass --incomplete")
	h.backUp()
	req.Incomplete = true
	_, err := h.service.Exchange(t.Context(), h.mustPrepare(req), silent)
	rig.Must(t, err)
	h.wantTexts("good good", files, disk)
}

func TestProtectLeavesAWaitingCopyAlone(t *testing.T) {
	h := newHost(t)
	h.mustPrepare(replacing(h.damaged("a", volume.NFS)))
	copied := "tank/" + h.waitingCopy()
	protect := func(r provision.ProtectRequest) error {
		r.Parameters = map[string]string{"backup": "offsite"}
		return h.Provisioner().Protect(t.Context(), r, func(report.Protection) {})
	}
	rig.Must(t, protect(provision.ProtectRequest{All: true}))
	rig.WantKind(t, protect(provision.ProtectRequest{Volumes: []string{copied}}), fault.Precondition, "waits to replace")
	if target := h.volume(copied).Policy.Backup; target != "" {
		t.Errorf("the copy has the target %s", target)
	}
}

func TestOwnBackupsCountWhateverTheClaimsNameHas(t *testing.T) {
	const claimName = "csi.storage.k8s.io/pvc/name"
	h := newHost(t)
	earlier := h.damaged("old", volume.NFS, claimName, "a")
	h.use(earlier)
	rig.Must(t, h.Delete(t.Context(), earlier))
	id := h.MustCreate(request("new", volume.NFS, claimName, "a")).ID
	h.use(id)
	h.write(id, "mine")
	h.backUp()
	h.write(id, "bad")
	h.mustRun(replacing(id))
	h.wantTexts("mine", id)

	id = h.damaged("b", volume.NFS)
	rig.Must(t, h.Provisioner().RecordClaim(t.Context(), report.Binding{VolumeID: id, UUID: h.volume(id).UUID, Claim: "renamed", Namespace: "shop", PersistentVolume: "b"}))
	h.mustRun(replacing(id))
	h.wantTexts("good", id)
}

func TestIncompleteSelectsOtherDataThanACompleteCopyHas(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	h.mustPrepare(replacing(id))
	h.wantRefusal(Request{Volumes: []string{id}, Incomplete: true}, "is waiting from an earlier command")
}

func TestAFullPoolDestroysAWrittenCopyOnlyByItsOwnID(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	h.mustPrepare(replacing(id))
	copied := "tank/" + h.waitingCopy()
	h.write(copied, "repaired")
	h.Pool.Resize(64 << 10)
	for _, c := range []Cancellation{{Volumes: []string{id}, IsConfirmed: true}, {Volumes: []string{copied}}} {
		_, _, err := h.service.Cancel(t.Context(), c)
		rig.WantKind(t, err, fault.Exhausted, "has been written", "pass its ID "+copied)
	}
	_, _, err := h.service.Cancel(t.Context(), Cancellation{Volumes: []string{copied}, IsConfirmed: true})
	rig.Must(t, err)
	h.WantDatasets("a")
}

func TestTheUndoOfANamespaceSkipsAClaimThatHasGoneBack(t *testing.T) {
	h := newHost(t)
	a := h.damaged("a", volume.NFS)
	h.mustRun(replacing(a))
	h.mustRun(undoing(a))
	h.use(a)
	h.mustRun(Request{Volumes: []string{a}, Undo: true, SkipsLacking: true})
	h.wantTexts("bad", a)
	h.mustRun(undoing(a))
	h.wantTexts("good", a)
}

func TestPlaintextNamesTheLossOfAnAdministratorsKey(t *testing.T) {
	h := newHost(t)
	id := h.damaged("a", volume.NFS)
	rig.Must(t, h.Pool.Encrypt(rig.Parent+"/a"))
	h.wantRefusal(replacing(id), "--plaintext")
	req := Request{Volumes: []string{id}, Plaintext: true}
	for _, state := range []State{Planned, Ready} {
		if it := h.mustPrepare(req).Items[0]; it.State != state || !slices.Contains(it.Warnings, losesEncryption) {
			t.Errorf("got %+v", it)
		}
	}
	h.mustRun(req)
	h.wantTexts("good", id)
}
