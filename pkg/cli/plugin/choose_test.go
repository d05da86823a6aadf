package plugin

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestChooseAnswersOnlyTheClaimsThatAsk(t *testing.T) {
	w := newWorld(t)
	for name, cause := range map[string]string{"fork": "annotate it with tarn-csi.github.io/rebind=UUID", "slow": "the backup is being restored"} {
		w.add("persistentvolumeclaims/shop/"+name, "status: {phase: Pending}")
		w.add("events/shop/"+name, "reason: ProvisioningFailed, involvedObject: {uid: "+name+"}, message: '"+cause+"'")
	}
	w.expect("choose -n shop --empty", 1, "shop/fork would get the answer empty to: annotate it", "add --yes", "!slow", "!patch")
	w.expect("choose -n shop --from Production --yes", 0, `"tarn-csi.github.io/rebind-confirmed":"fork/from:production"`, "!slow", "!exec")
	w.expect("choose slow --volume 0123", 0, `"tarn-csi.github.io/rebind":"0123"`, "shop/slow has the answer 0123")
	w.expect("choose slow --empty --dry-run", 0, "would get", "!patch")
	for line, want := range map[string]string{
		"choose fork":                  "exactly one",
		"choose fork --empty --from a": "exactly one",
		"choose -n shop --volume 0123": "one claim",
		"choose --empty":               "nothing is selected",
		"choose fork data --empty":     "already has a volume",
		"choose gone --empty":          "does not exist",
		"choose fork --keep":           "no annotation",
	} {
		w.expect(line, 1, want, "!patch")
	}
	w.expect("describe fork --decision", 0, "ran router-a: describe --decision=true shop/fork\n")
	w.expect("describe data --decision", 0, "ran router-a: describe --decision=true shop/data\n")
}

func TestAnAnswerForManyClaimsKeepsAnEarlierOne(t *testing.T) {
	for warning, want := range map[string]string{
		"belongs to another cluster: run `tarn recover`, or annotate the claim with tarn-csi.github.io/rebind=empty": "!fork has the answer empty",
		strings.ReplaceAll(volume.RefusedAnswer, "'", "''") + ": no earlier volume has that UUID":                    "fork has the answer empty",
	} {
		w := newWorld(t)
		w.add("persistentvolumeclaims/shop/fork", "status: {phase: Pending}")
		w.expect("choose fork --volume 0123", 0, "fork has the answer 0123")
		w.Objects["persistentvolumeclaims/shop/fork"]["metadata"].(map[string]any)["annotations"] = map[string]any{"tarn-csi.github.io/rebind": "0123"}
		w.add("events/shop/fork", "reason: ProvisioningFailed, involvedObject: {uid: fork}, message: '"+warning+"'")
		w.expect("choose -n shop --empty --yes", 0, want)
	}
}

func TestAnAnswerForManyClaimsKeepsAnInheritedOne(t *testing.T) {
	w := newWorld(t)
	w.add("persistentvolumeclaims/shop/fork", "status: {phase: Pending}")
	w.add("events/shop/fork", "reason: ProvisioningFailed, involvedObject: {uid: fork}, message: 'wait ("+volume.InheritedAnswer+" tarn-csi.github.io/rebind=0123)'")
	w.expect("choose -n shop --empty --yes", 0, "no claim waits for a choice")
}
