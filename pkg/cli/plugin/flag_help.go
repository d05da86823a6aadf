package plugin

import (
	"cmp"

	"github.com/tarn-csi/tarn/pkg/cli/help"
)

// describeFlag is like help.Flag, but also has the flags whose meaning is the plugin's own.
func describeFlag(key string) string { return cmp.Or(ownFlags[key], help.Flag(key)) }

var ownFlags = map[string]string{
	"all":                  "with -n: select all claims of the namespace",
	"apply":                "create the PersistentVolume and, without --pv-only, the claim, but never replace one",
	"detach":               "has no effect, because each restore continues without its command",
	"empty":                "start without data",
	"from/choose":          "take the data of the installation or cluster with this `NAME`",
	"keep":                 "obey the annotation that the claim already has",
	"volume":               "take the volume with this `UUID`",
	"finish":               "end the undo: remove the safety snapshot and the old driver's objects",
	"from-class":           "select the claims of this old storage `CLASS`",
	"from-cluster":         "select the volumes of the lost cluster with this `ID`, or unknown",
	"host/import":          "`NAME` of the storage host with the live data, if the check doubts it",
	"leave-snapshots":      "import a claim although its VolumeSnapshots stop working",
	"no-browser":           "only print the URL",
	"node":                 "run in Tarn's pod on this `NODE`",
	"output":               "output `FORMAT`: json or yaml, and wide for status, volumes, snapshots and backups",
	"port":                 "local `PORT` (default: a free port)",
	"storage-class/import": "the `CLASS` of Tarn that the claims get",
	"to":                   "write the files into a `DIRECTORY` of this computer",
	"undo":                 "return the claims to their old driver, with their current data",
}
