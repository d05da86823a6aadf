package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
)

const (
	// maxDamagedPacks limits the result of one check. A check after the repair finds the rest.
	maxDamagedPacks = 100_000
	// packsPerRepair limits the local copies that restic makes, at about 16 MiB each.
	packsPerRepair = 64

	corruption = `invalid data returned|ciphertext verification failed|not found in (the )?(index|repository)`
)

var (
	corruptionPattern = regexp.MustCompile(corruption)
	packPattern       = lazy.Regexp(`^pack ([0-9a-f]{64})(: does not exist|: unexpected file size| contains \d+ errors)`)
	// The second form is that of version 0.20.
	unloadedInCheckPattern = regexp.MustCompile(`^(?:error|snapshot error [0-9a-f]+): failed to load snapshot ([0-9a-f]{8})`)
	snapshotPattern        = regexp.MustCompile(`^snapshot ([0-9a-f]{8})`)
)

// Damage describes the defects of a repository. It is zero if there are none.
type Damage struct {
	// Text describes the first defect.
	Text string
	// Packs has the IDs of the corrupt and missing pack files.
	Packs []string
	// HasSkippedData is true if the check has not downloaded all of its subset, so further defects may exist.
	HasSkippedData bool
}

// findings collects proof of damage from the stderr of a check. restic's own verdict is unusable,
// because it counts each failed download as damage.
type findings struct {
	first string
	packs map[string]bool
	// isBlind is set after a failed listing, which makes every pack look missing.
	isBlind bool
	// hasBegunData is set when the download begins, which a corrupt index prevents (runCheck in cmd/restic/cmd_check.go).
	hasBegunData, hasFailedDownload bool
}

func (f *findings) readStdout(line string) {
	f.hasBegunData = f.hasBegunData || line == "read all data" || strings.HasPrefix(line, "read group #")
}

func (f *findings) read(line string) {
	if m := requestPattern.FindStringSubmatch(line); m != nil {
		f.isBlind = f.isBlind || strings.HasPrefix(line, "List(") && m[2] == "failed:"
		return
	}
	switch m := packPattern().FindStringSubmatch(line); {
	case strings.Contains(line, "download error: "):
		f.hasFailedDownload = true
	case f.isBlind:
	case m != nil:
		state := "corrupt"
		if m[2] == ": does not exist" {
			state = "missing"
		}
		f.first = cmp.Or(f.first, fmt.Sprintf("pack %.8s is %s", m[1], state))
		if len(f.packs) < maxDamagedPacks {
			f.packs[strings.Clone(m[1])] = true
		}
	case !corruptionPattern.MatchString(line):
	case unloadedInCheckPattern.MatchString(line):
		f.first = cmp.Or(f.first, corruptFile(unloadedInCheckPattern.FindStringSubmatch(line)[1]))
	case strings.HasPrefix(line, "error: ") || strings.HasPrefix(line, "  "):
		f.first = cmp.Or(f.first, strings.TrimPrefix(line, "error: "))
	}
}

// Repair salvages the damaged packs and removes lost data from the index, so that a save without a
// parent uploads it again. It returns the snapshots that lack data, and changes none. Check and Prune
// fail until those are healed or forgotten. Repair is idempotent, and needs the right to delete.
func (r *Repository) Repair(ctx context.Context, d Damage) (damagedSnapshots []string, err error) {
	packs, err := r.existingPacks(ctx, d.Packs)
	if err != nil {
		return nil, err
	}
	for batch := range slices.Chunk(packs, packsPerRepair) {
		if err := r.repair(ctx, append([]string{"packs"}, batch...)...); err != nil {
			return nil, err
		}
	}
	if err := r.repair(ctx, "index"); err != nil {
		return nil, err
	}
	return r.incompleteSnapshots(ctx)
}

// repair detects two failures after which restic exits with 0. A damaged pack that remains would return
// to the index, and a sound pack that the server has refused would look lost.
func (r *Repository) repair(ctx context.Context, args ...string) error {
	out, err := r.locked(ctx, command{args: append([]string{"repair"}, args...), skipsCache: true})
	if err == nil && strings.HasPrefix(out.failedRequest, "Remove(") {
		return out.explain(errors.New("cannot remove a damaged file"), out.failedRequest, allowDeletion)
	}
	if err == nil && args[0] == "index" && out.failedRequest != "" {
		return out.explain(errors.New("cannot complete the index"), out.failedRequest, checkTarget)
	}
	return err
}

// existingPacks drops the missing packs, on which `repair packs` would fail.
func (r *Repository) existingPacks(ctx context.Context, ids []string) (existing []string, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	ids = slices.Sorted(slices.Values(ids))
	_, err = r.attempt(ctx, command{args: []string{"list", "packs"}, isRead: true, onStdout: func(line string) {
		if _, found := slices.BinarySearch(ids, line); found {
			existing = append(existing, line)
		}
	}})
	return existing, err
}

// repairPlan collects the short IDs of the snapshots that `repair snapshots --dry-run` would change.
type repairPlan struct {
	current string
	changed map[string]bool
}

func (p *repairPlan) read(line string) {
	if m := snapshotPattern.FindStringSubmatch(line); m != nil {
		p.current = m[1]
	} else if line == "would save new snapshot" || line == "would delete empty snapshot" {
		p.changed[p.current] = true
	}
}

func (r *Repository) incompleteSnapshots(ctx context.Context) (ids []string, err error) {
	all, err := r.Snapshots(ctx, "")
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(all, func(s Snapshot) bool { return s.IsCorrupt }); i >= 0 {
		return nil, errors.New(corruptFile(all[i].ID))
	}
	plan := repairPlan{changed: map[string]bool{}}
	out, err := r.locked(ctx, command{args: []string{"repair", "snapshots", "--dry-run"}, skipsCache: true, onStdout: plan.read})
	if err != nil {
		return nil, err
	}
	if out.failedRequest != "" { // restic treats a directory that it cannot download as lost
		return nil, out.explain(errors.New("cannot examine all snapshots"), out.failedRequest, checkTarget)
	}
	for _, s := range all {
		if plan.changed[s.ID[:8]] {
			ids = append(ids, s.ID)
		}
	}
	return ids, nil
}

// corruptFile asks for a step by hand, because no command of restic before version 0.20 removes such a file.
func corruptFile(id string) string {
	return fmt.Sprintf("a snapshot's file is corrupt: delete snapshots/%.8s* from the repository", id)
}
