package fitness

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// Of returns the fitness of a host, given the answers of its directory and of the other host's.
// A host without a description of the cluster reports no fitness, which is only a warning.
func Of(host string, own, other directory.Answer) (f directory.Fitness) {
	switch {
	case own.Err != nil:
		return directory.Fitness{Obstacle: fmt.Sprintf("Tarn does not answer on %s: %v", host, own.Err)}
	case own.Fitness == nil:
		f.Warnings = []string{host + " cannot report whether it has ZFS and its keys: run `tarn check` there"}
	default:
		f = *own.Fitness
	}
	if setting := difference(own, other); setting != "" && f.Obstacle == "" {
		f.Obstacle = "the hosts differ in " + setting + ": see `tarn check`"
	}
	for i, size := range f.SectorBytes {
		if other.Fitness != nil && i < len(other.Fitness.SectorBytes) && size > 0 && size < other.Fitness.SectorBytes[i] {
			f.Warnings = append(slices.Clip(f.Warnings), fmt.Sprintf(
				"disk %d of %s has sectors of %d bytes, and its twin of %d: let only ZFS write to /dev/drbd%d, because a smaller write detaches the twin",
				i+1, host, size, other.Fitness.SectorBytes[i], i))
		}
	}
	if other.Fitness != nil {
		for _, name := range other.Fitness.BackupTargets {
			if !slices.Contains(f.BackupTargets, name) {
				f.Warnings = append(slices.Clip(f.Warnings), fmt.Sprintf("%s lacks the backup target %s: copy the setting `backup` and its secrets there, and restart Tarn", host, name))
			} else if ours, theirs := f.BackupInstallations[name], other.Fitness.BackupInstallations[name]; ours != theirs {
				f.Warnings = append(slices.Clip(f.Warnings), fmt.Sprintf(
					"the backup target %s has the installation %q on %s, but %q on the other host: set the same name on both, and restart Tarn", name, ours, host, theirs))
			}
		}
	}
	return f
}

// difference returns a setting or key that must be equal on both hosts and is not, or "".
func difference(own, other directory.Answer) string {
	for _, theirs := range other.Reports {
		for _, ours := range own.Reports {
			for _, setting := range slices.Sorted(maps.Keys(ours.Identity)) {
				if value, isKnown := theirs.Identity[setting]; ours.Pool == theirs.Pool && isKnown && value != ours.Identity[setting] {
					return setting
				}
			}
		}
		if theirs.State.Healthy() && !own.HasPool(theirs.Pool) {
			return "their pools"
		}
	}
	return ""
}
