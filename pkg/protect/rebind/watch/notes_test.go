package watch

import "testing"

const (
	bound     = "start create bind "
	annotated = bound + "annotate=empty wait "
)

func playAll(t *testing.T, scripts map[string]string) {
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) { play(t, script) })
	}
}

func TestTheNextClaimInheritsAnAnnotation(t *testing.T) {
	playAll(t, map[string]string{
		"deleted at once":        bound + "annotate=empty delete create gets=empty",
		"retry":                  annotated + "delete create gets=empty annotate= gets=empty",
		"one confirmation":       annotated + "events=1 says=rebind=empty start wait delete create gets=empty wait events=1",
		"changed":                annotated + "annotate=a delete create gets=a",
		"removed and added":      "start create=empty bind annotate= annotate=empty delete create gets=empty",
		"twice":                  annotated + "delete create gets=empty bind annotate=empty delete create gets=empty",
		"restart before":         annotated + "start delete create gets=empty",
		"restart between":        annotated + "delete wait start create gets=empty",
		"restart during a retry": annotated + "delete create gets=empty start gets=empty",
		"replaced while stopped": annotated + "stop delete create start gets=empty",
		"broken watch":           bound + "wait claims=500 wait annotate=empty delete create claims=0 gets=empty",
		"lost history":           bound + "wait annotate=empty compact wait delete create gets=empty",
		"late storage":           bound + "notes=500 annotate=empty wait events=0 notes=0 wait events=1 start delete create gets=empty",
		"waits for weeks":        annotated + "delete create wait=170h gets=empty",
		"no right to Leases":     "notes=403 " + annotated + "says=restart delete create gets=empty",
		"rights arrive":          "claims=403 " + bound + "claims=0 wait annotate=empty delete create gets=empty",
	})
}

func TestNoOtherClaimInheritsAnAnnotation(t *testing.T) {
	const next = "delete create gets= "
	playAll(t, map[string]string{
		"none":                     bound + next + "stored=0 events=0",
		"the claim itself":         annotated + "gets=",
		"since the creation":       "start create=empty bind " + next,
		"while waiting":            "start create annotate=empty bind " + next,
		"before the start":         "create annotate=empty bind start " + next,
		"bound in lost history":    "start create wait annotate=empty bind compact wait " + next,
		"replaced in lost history": bound + "wait delete create=empty bind compact wait " + next,
		"removed":                  annotated + "annotate= " + next + "stored=0",
		"removed while stopped":    annotated + "stop annotate= start " + next,
		"second successor":         annotated + "delete create gets=empty bind wait stored=0 " + next,
		"first was never bound":    annotated + "delete create " + next,
		"restart after the first":  annotated + "delete create gets=empty stop delete create start gets=",
		"bound while stopped":      annotated + "stop delete create bind start gets= " + next,
		"expired":                  annotated + "wait=168h stored=0 " + next,
		"expired while stopped":    annotated + "stop wait=168h delete create start gets=",
	})
}

func TestAClaimWaitsForADefiniteAnswer(t *testing.T) {
	playAll(t, map[string]string{
		"no list":            "claims=500 start create gets=error claims=0 gets=",
		"no notes":           "notes=500 start create gets=error notes=0 gets=",
		"passing denial":     annotated + "claims=403 delete create gets=error claims=0 gets=empty",
		"use is not stored":  annotated + "notes=500 delete create gets=error notes=0 gets=empty",
		"silent watch":       annotated + "silence delete create gets=error gets=empty",
		"no right to claims": "claims=403 start create gets=",
	})
}

func TestANoteThatAnotherRouterHasUsedIsGone(t *testing.T) {
	play(t, annotated+"claims=500 wait delete create bind forget delete create compact claims=0 gets=")
}

func TestTheWatchHasThePendingClaimsAndTheUserOfAVolume(t *testing.T) {
	play(t, "start pending=0 create wait pending=1 user= bind wait pending=0 user=shop/data delete wait pending=0 user=")
}
