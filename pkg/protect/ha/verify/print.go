package verify

import (
	"fmt"
	"io"
	"strings"
)

const activeSteps = `The copies were not compared, and %[2]s may still have the good data.
  1. Run "zpool status -v %[1]s". If it lists no damaged file, correct the fault
     that it shows, and verify again.
  2. Back up the volumes that are readable. Do not replace or resynchronize a disk.
  3. Run "tarn ha move", and then "tarn ha verify" on %[2]s.
     If that copy is clean, the command repairs this one.
  4. If both copies are damaged, save each listed file or volume on the host that can
     read it, or take it from a backup. Delete the listed ones with their snapshots,
     restore them, and verify again.`

// Print writes the result of a run, and the steps that it requires.
func (v Verifier) Print(w io.Writer, r Record) error {
	var text strings.Builder
	line := func(applies bool, format string, args ...any) {
		if applies {
			fmt.Fprintf(&text, format+"\n", args...)
		}
	}
	shared := v.Volumes == 0
	line(r.ScrubRepaired, "The scrub repaired blocks on %s.", v.Self)
	line(r.DamagedBytes > 0, "%d KiB of used blocks were damaged on %s.", r.DamagedBytes>>10, v.Peer)
	line(r.UnknownBytes > 0, "%d KiB differed on %s. It is unknown whether they held data.", r.UnknownBytes>>10, v.Peer)
	line(r.UnusedBytes > 0, "%d KiB of unused blocks differed, which is harmless.", r.UnusedBytes>>10)
	switch r.Result {
	case Clean, Repaired:
		line(shared, "Pool %s is %s.", v.Pool, r.Result)
		line(!shared, "Pool %s is %s. Both copies are intact.", v.Pool, r.Result)
	case ActiveDamaged:
		line(true, "Pool %s is damaged on %s.", v.Pool, v.Self)
		line(shared, `Run "zpool status -v %s", and restore the listed files from a backup.`, v.Pool)
		line(!shared, activeSteps, v.Pool, v.Peer)
	case StandbyDamaged:
		line(true, "The copy on %s may still be damaged. Do not move the pool there until this command succeeds.", v.Peer)
	}
	_, err := io.WriteString(w, text.String())
	return err
}
