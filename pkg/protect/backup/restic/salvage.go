package restic

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
)

// A salvage reads what remains of a snapshot. It omits only what restic's index lacks, so a failing network never
// passes for a loss. If the index still lists a corrupt or missing piece, the error is ErrDamaged, and Repair must
// come first. This file finds the loss. The salvage of each form has its own file.

// LostCause follows the name of each part that a salvage omits.
const LostCause = "lost in the repository"

// loss has the paths in a snapshot of the files that lack a piece, and of the directories whose list is lost.
type loss struct{ files, dirs []string }

func (l loss) isZero() bool { return len(l.files)+len(l.dirs) == 0 }

var lossPattern = lazy.Regexp(`^  (file|dir) (".*"): (removed missing content|replaced with empty directory|not readable)$`)

// findLoss fails if nothing below root is left. It takes no lock.
func (r *Repository) findLoss(ctx context.Context, id, root string) (l loss, _ error) {
	if err := checkIDs(id); err != nil {
		return l, err
	}
	var malformed error
	hasEnded := false
	out, err := r.attempt(ctx, command{args: []string{"repair", "snapshots", "--dry-run", id}, isRead: true, onStdout: func(line string) {
		hasEnded = hasEnded || line == "no snapshots would be modified" || strings.HasPrefix(line, "would modify ")
		m := lossPattern().FindStringSubmatch(line)
		if m == nil {
			return
		}
		path, err := strconv.Unquote(m[2])
		malformed = errors.Join(malformed, err)
		if m[1] == "file" {
			l.files = append(l.files, path)
		} else {
			l.dirs = append(l.dirs, path)
		}
	}})
	switch {
	case err != nil:
		return l, err
	case out.failedRequest != "": // restic treats a directory that it cannot download as lost
		return l, out.explain(errors.New("cannot examine the backup"), out.failedRequest, checkTarget)
	case malformed != nil || !hasEnded:
		return l, errors.New("cannot read restic's list of lost files: check that Tarn supports this version of restic")
	case slices.Contains(l.dirs, "/") || slices.Contains(l.dirs, root):
		return l, errors.New("the list of the backup's top directory is lost: choose another backup with --at")
	}
	return l, nil
}

// salvageHost is the host name of the snapshots that a salvage adds.
const salvageHost = "tarn-salvage"

// withoutLoss returns a copy of a snapshot whose files skip their lost pieces, and whose lost directories are empty.
// `restic dump` cannot seek, and stops at a lost piece, so it needs such a copy to reach the rest.
//
// `repair snapshots` removes its snapshot if one download of the root fails (filterAndReplaceSnapshot in
// cmd/restic/cmd_rewrite.go), so it never gets the original. The copy keeps the original's tags. It is
// data without a receipt, and is removed with the volume's backups.
func (r *Repository) withoutLoss(ctx context.Context, id string) (string, error) {
	spare, err := r.derive(ctx, "rewrite", "--new-host="+salvageHost, id)
	if err != nil {
		return "", err
	}
	return r.derive(ctx, "repair", "snapshots", "--forget", spare)
}

// derive runs a command that adds a snapshot, and returns its full ID.
func (r *Repository) derive(ctx context.Context, args ...string) (string, error) {
	var shortID string
	out, err := r.locked(ctx, command{args: args, onStdout: func(line string) {
		if rest, ok := strings.CutPrefix(line, "saved new snapshot "); ok {
			shortID = rest
		}
	}})
	// An append-only server keeps the intermediate snapshot. The next verification lists it as damaged data.
	if lacksOnlyRemoval := out != nil && shortID != "" && strings.HasPrefix(out.failedRequest, "Remove("); err != nil && !lacksOnlyRemoval {
		return "", fmt.Errorf("cannot prepare the salvage: %w", err)
	}
	all, err := r.Snapshots(ctx, "")
	if err != nil {
		return "", err
	}
	all = slices.DeleteFunc(all, func(s Snapshot) bool { return !strings.HasPrefix(s.ID, shortID) })
	if shortID == "" || len(all) != 1 {
		return "", fmt.Errorf("restic %s has saved no copy of the backup: repeat the command", args[0])
	}
	return all[0].ID, nil
}
