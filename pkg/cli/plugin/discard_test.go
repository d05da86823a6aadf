package plugin

import "testing"

const (
	discardTrial              = "backup discard trial --yes"
	notDiscarded, notDeleted  = "!--confirmed", "!removed persistent"
	claimKey, persistentKey   = "persistentvolumeclaims/shop/trial", "persistentvolumes//pv-trial"
	claimDeleted, pvIsDeleted = "persistentvolumeclaim/trial deleted", "persistentvolume/pv-trial deleted"
)

func plannedFor(claim, state string) reply {
	return reply{Err: "Written since: nothing.\n", Out: []byte(`{"state": "` + state + `", "digest": "d1",
		"copy": {"volume": "tank/pv-trial", "uuid": "u1", "owner": {"namespace": "shop", "claim": "` + claim + `"}}}`)}
}

func newTrialWorld(t *testing.T) *world {
	w := newWorld(t)
	w.addClaim("trial", "zfs")
	w.Replies["--dry-run"] = plannedFor("trial", "planned")
	return w
}

func TestDiscardDeletesNoObjectUnlessTheHostHasRemovedTheVolume(t *testing.T) {
	w := newTrialWorld(t)
	w.expect("backup discard trial", 1, "Written since", "use --yes", notDiscarded, notDeleted, "!patched")
	w.expect(discardTrial+" --dry-run", 0, "  persistentvolumeclaim/trial\n  persistentvolume/pv-trial\n", notDiscarded, notDeleted, "!patched")
	w.Replies["--confirmed"] = reply{Status: 1, Err: "the copy has changed"}
	w.expect(discardTrial, 1, "the copy has changed", notDeleted)
	delete(w.Replies, "--confirmed")
	w.expect(discardTrial+" -n shop", 0, `"tarn-csi.github.io/discarding":"u1"`, "backup discard --confirmed=d1 tank/pv-trial\n", claimDeleted, pvIsDeleted)
	w.Replies["--dry-run"] = reply{Out: []byte(`{"state": "missing"}`)}
	w.expect(discardTrial, 0, "nothing to discard", notDeleted)
}

func TestDiscardRefusesBeforeAnyChange(t *testing.T) {
	const podOfTrial = "spec: {volumes: [{persistentVolumeClaim: {claimName: trial}}]}"
	for want, change := range map[string]func(*world){
		"pod shop/reader still names": func(w *world) { w.add("pods/shop/reader", podOfTrial) },
		"pod shop/busy still names": func(w *world) {
			w.add("pods/shop/busy", podOfTrial)
			w.Replies["--dry-run"] = plannedFor("trial", "published")
		},
		"now belongs to claim shop/trial": func(w *world) { w.Replies["--dry-run"] = plannedFor("other", "planned") },
		"several PersistentVolumes": func(w *world) {
			w.add("persistentvolumes//twin", "spec: {csi: {driver: zfs, volumeHandle: tank/pv-trial}}")
		},
		"is not bound":        func(w *world) { w.add(claimKey, "") },
		"cannot delete claim": func(w *world) { w.Forbidden = "delete persistentvolumeclaims" },
		"cannot change":       func(w *world) { w.Forbidden = "patch" },
		"not a trial copy":    func(w *world) { w.Replies["--dry-run"] = reply{Status: 1, Err: "it is not a trial copy"} },
		"has not removed it":  func(w *world) { w.Replies["--dry-run"] = reply{Out: []byte(`{"state": "missing"}`)} },
	} {
		w := newTrialWorld(t)
		change(w)
		w.expect(discardTrial, 1, want, notDiscarded, notDeleted)
	}
}

func TestDiscardFinishesAfterAnInterruption(t *testing.T) {
	for _, hasClaim := range []bool{true, false} {
		w := newTrialWorld(t)
		w.Replies["--dry-run"] = reply{Out: []byte(`{"state": "missing"}`)}
		w.Objects[persistentKey]["metadata"].(map[string]any)["annotations"] = map[string]any{"tarn-csi.github.io/discarding": "u1"}
		if !hasClaim {
			delete(w.Objects, claimKey)
		}
		w.expect(discardTrial, 0, pvIsDeleted, notDiscarded)
		if w.Objects[claimKey] != nil {
			t.Error("the claim remains")
		}
	}
}

func TestDiscardKeepsALaterClaimWithTheSameName(t *testing.T) {
	w := newTrialWorld(t)
	w.Objects[claimKey]["metadata"].(map[string]any)["uid"] = "later"
	w.expect("backup discard pv/pv-trial --yes", 0, "--confirmed=d1", pvIsDeleted, "!removed "+claimKey)
}
