// Package replace restores a backup beside a volume, and then exchanges the two, so that the claim and its
// PersistentVolume stay. It also goes back. It keeps no state: each step reads the pool again.
package replace

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/exchange"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Request selects volumes and their new data. The only allowed change to it and to Item is a new optional field.
type Request struct {
	// Scope selects the target and the installation. Its names are ignored.
	backup.Scope
	// Volumes has the IDs of the volumes whose data is replaced.
	Volumes []string `json:"volumes"`
	// Undo takes the data from the trash instead of a backup.
	Undo bool `json:"undo,omitempty"`
	// From is the UUID of the volume that has the data, or empty.
	From string `json:"from,omitempty"`
	// At selects the last backup up to a time, and TypedAt is the text from which it comes.
	At      time.Time `json:"at,omitzero"`
	TypedAt string    `json:"typedAt,omitempty"`
	// These three are as in a backup.RestoreRequest.
	KMS        string `json:"kms,omitempty"`
	Incomplete bool   `json:"incomplete,omitempty"`
	Plaintext  bool   `json:"plaintext,omitempty"`
	// SkipsLacking turns the error for a volume without such data into the state Skipped.
	SkipsLacking bool `json:"skipsLacking,omitempty"`
	// Skipped has the volumes that the confirmed plan skips. They stay as they are, even if they have a backup by now.
	Skipped []string `json:"skipped,omitempty"`
}

// Flags returns the arguments of `tarn backup restore` that select the wanted data.
func (r Request) Flags() []string {
	flags := []string{"--replace"}
	if r.Undo {
		flags = []string{undoFlag}
	}
	for _, flag := range [][2]string{{"from", r.From}, {"at", r.TypedAt}, {"target", input.Word(r.Target)}, {"installation", r.Installation}, {"to-kms", r.KMS}} {
		if flag[1] != "" {
			flags = append(flags, "--"+flag[0], flag[1])
		}
	}
	if r.Plaintext {
		flags = append(flags, "--plaintext")
	}
	if r.Incomplete {
		flags = append(flags, incompleteFlag)
	}
	return flags
}

const undoFlag, incompleteFlag = "--undo", "--incomplete"

// selection is the text by which a repeated command recognizes its work.
func (r Request) selection() string { return strings.Join(r.Flags(), " ") }

// State is the progress of one volume.
type State string

// Commands print these values.
const (
	// Planned means that the backup is not restored yet.
	Planned State = "planned"
	// Ready means that the new data is in the pool.
	Ready State = "ready"
	// Replaced means that the volume has the new data, and that no node has used it since.
	Replaced State = "replaced"
	// Skipped means that the volume has no such data.
	Skipped State = "skipped"
)

// Item describes the replacement of one volume.
type Item struct {
	Volume string       `json:"volume"`
	Owner  volume.Owner `json:"owner"`
	State  State        `json:"state"`
	// Outgoing is the UUID of the volume that goes to the trash, and Nodes has the nodes to which it is published.
	Outgoing string   `json:"outgoing,omitempty"`
	Nodes    []string `json:"nodes,omitempty"`
	// Source is the UUID of the volume that has written the new data, and Time the date of that data.
	Source string    `json:"source,omitempty"`
	Time   time.Time `json:"time,omitzero"`
	// Backup is the ID of the backup. It is empty for a volume from the trash. BackupTime is set in the state Planned.
	Backup     string    `json:"backup,omitempty"`
	BackupTime time.Time `json:"backupTime,omitzero"`
	Warnings   []string  `json:"warnings,omitempty"`
}

// Label returns the name by which users know the volume.
func (it Item) Label() string { return cmp.Or(it.Owner.String(), it.Volume) }

// IsPending reports whether the exchange has yet to happen.
func (it Item) IsPending() bool { return it.State == Planned || it.State == Ready }

// IsBlocked reports whether a node keeps the exchange from happening.
func (it Item) IsBlocked() bool { return it.IsPending() && len(it.Nodes) > 0 }

// ErrChanged means that a step would do something else than the user has confirmed.
var ErrChanged = fault.New(fault.Aborted, "the volumes or their backups have changed since you confirmed the plan: repeat the command")

// Digest identifies what a user confirms. It stays the same from the plan to the exchange.
func Digest(items []Item) string {
	sum := sha256.New()
	for _, it := range items {
		sum.Write([]byte(it.subject() + "\n"))
	}
	return hex.EncodeToString(sum.Sum(nil)[:16])
}

func (it Item) subject() string {
	if it.State == Skipped {
		return it.Volume
	}
	return it.Volume + " " + it.Outgoing + " " + cmp.Or(it.Backup, it.Source)
}

// Service replaces the volumes of one host.
type Service struct {
	Volumes *controller.Service
	Backups *backup.Service
	// HurryStandby is like replica.Service.Hurry. It is nil without replication.
	HurryStandby func(pool string) string
}

// job is an Item with the records from which it was made.
type job struct {
	Item
	live *record.Volume
	// incoming is nil unless the state is Ready, and choice is zero unless it is Planned.
	incoming *record.Volume
	choice   backup.Choice
}

// Plan changes nothing. With checksSpace, it fails unless all backups fit beside their volumes.
func (s Service) Plan(ctx context.Context, req Request, checksSpace bool, progress backup.Progress) ([]Item, error) {
	jobs, err := s.plan(ctx, req, nil, progress)
	if err == nil && checksSpace {
		err = cmp.Or(s.warnOfSnapshots(ctx, jobs), s.checkSpace(ctx, req, jobs))
	}
	return itemsOf(jobs), err
}

func itemsOf(jobs []*job) (list []Item) {
	for _, j := range jobs {
		list = append(list, j.Item)
	}
	return list
}

// plan keeps to the backups of the confirmed items, which can be nil, and fails if anything else has changed since.
func (s Service) plan(ctx context.Context, req Request, confirmed []Item, progress backup.Progress) (jobs []*job, failures error) {
	listings := map[string][]*record.Volume{}
	for _, id := range req.Volumes {
		var agreed *Item
		if i := slices.IndexFunc(confirmed, func(it Item) bool { return it.Volume == id }); i >= 0 {
			agreed = &confirmed[i]
		}
		wasSkipped := agreed != nil && agreed.State == Skipped
		if wasSkipped || slices.Contains(req.Skipped, id) {
			jobs = append(jobs, &job{Item: Item{Volume: id, State: Skipped}})
			continue
		}
		j, err := s.planOne(ctx, req, id, agreed, listings, progress)
		if err == nil && confirmed != nil {
			if isAsAgreed := agreed != nil && agreed.subject() == j.subject(); !isAsAgreed {
				err = ErrChanged
			}
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("cannot replace %s: %w", j.Label(), err))
		}
		jobs = append(jobs, j)
	}
	return jobs, failures
}

// planOne returns a job even with an error.
func (s Service) planOne(ctx context.Context, req Request, volumeID string, agreed *Item, listings map[string][]*record.Volume, progress backup.Progress) (*job, error) {
	j := &job{Item: Item{Volume: volumeID}}
	p, live, err := s.load(ctx, volumeID)
	if err != nil {
		return j, err
	}
	j.live, j.Owner, j.Outgoing, j.Nodes = live, record.ReadOwner(live.Dataset), live.UUID, live.Nodes()
	if err := exchange.CheckReplaceable(live); err != nil {
		return j, err
	}
	isUntouched, err := s.isUntouchedSinceExchange(ctx, live, req)
	if err != nil {
		return j, err
	}
	if isUntouched && isRepeated(live, req, agreed) {
		j.setReplaced(req.Undo)
		return j, nil
	}
	hasGoneBack := live.HasReplaced() && strings.HasPrefix(live.Substitute().Selection, undoFlag)
	if isOneOfMany := req.SkipsLacking && req.From == ""; req.Undo && hasGoneBack && isOneOfMany {
		err = fmt.Errorf("%w, because its replacement is already undone: to redo that, name the claim", errLacking)
	} else if req.Undo {
		err = j.planUndo(p, req.From)
	} else if err = s.findCopy(ctx, p, j, req, listings); err == nil && j.incoming == nil {
		err = s.chooseBackup(ctx, j, req, agreed, progress)
	}
	if err == nil && isUntouched && j.hasChosenData(req) {
		j.setReplaced(false)
	}
	if req.SkipsLacking && errors.Is(err, errLacking) {
		j.State, j.Warnings = Skipped, []string{err.Error()}
		return j, nil
	}
	return j, err
}

var errLacking = errors.New("it has no data to go back to")

func (s Service) load(ctx context.Context, volumeID string) (*pool.Pool, *record.Volume, error) {
	pools := s.Volumes.Pools()
	id, err := pools.ParseVolumeID(volumeID)
	if err == nil {
		err = pools.AwaitSnapshots(ctx, id.Pool)
	}
	if err != nil {
		return nil, nil, err
	}
	live, err := op.Get(ctx, pools.ReadVolume("replace", id), func(ctx context.Context) (*record.Volume, error) {
		_, r, err := pools.Load(ctx, id, pool.AllProperties|pool.AllowLocked)
		return r, err
	})
	return pools.Find(id.Pool), live, err
}

// describe sets the origin of the new data from the volume that has it.
func (j *job) describe(r *record.Volume, isFromTrash bool) {
	restored := record.ReadRestored(r.Dataset)
	switch {
	case isFromTrash && r.Trash != nil:
		j.Source, j.Time = r.UUID, r.Trash.At
	case isFromTrash:
		j.Source = r.UUID
	case len(restored.Predecessors) > 0:
		j.Source, j.Time, j.Backup = restored.Predecessors[0], restored.DataTime(), restored.Backup
	}
	if files := r.MissingFiles(); files != "" {
		j.Warnings = append(j.Warnings, "the new data lacks "+files)
	}
}

// planUndo takes the volume that the present one has replaced, unless the user names another.
func (j *job) planUndo(p *pool.Pool, from string) error {
	wanted := from
	if from == "" && j.live.HasReplaced() {
		wanted = j.live.Substitute().For
	}
	var others []string
	for _, r := range p.Index.ListTombstones() {
		switch {
		case r.Trash == nil:
		case r.ID != j.live.ID:
			if isBeforeRebind := r.UUID == cmp.Or(from, j.live.Substitute().For); isBeforeRebind {
				return fault.New(fault.Precondition, "its former data %[1]s is in the trash, but with the ID from before a rebind: to go back, "+
					"annotate the claim with %[2]s=%[1]s, delete it, which keeps its present data in the trash, and apply it again", r.UUID, volume.RebindAnnotation)
			}
		case r.UUID == wanted:
			j.incoming = r
		default:
			others = append(others, fmt.Sprintf("--from %s has its data of %s", r.UUID, lineage.Stamp(r.Trash.At)))
		}
	}
	slices.Sort(others)
	if j.incoming == nil {
		return fault.New(fault.NotFound, "%w in the trash: %s", errLacking, cmp.Or(volume.ShortList(others), "see `tarn trash list`"))
	}
	j.State, j.Warnings = Ready, others
	j.describe(j.incoming, true)
	return exchange.CheckFit(j.live, j.incoming.Request)
}

// findCopy continues with the copy that an earlier command has made, because later backups may have the damage too.
func (s Service) findCopy(ctx context.Context, p *pool.Pool, j *job, req Request, listings map[string][]*record.Volume) error {
	copies, err := s.waitingCopies(ctx, p, j.live, listings)
	if err != nil || len(copies) == 0 {
		return err
	}
	mark, uuid := copies[0].Substitute(), copies[0].UUID
	isNamed := req.From == uuid
	// The user adds --incomplete after a refusal, which one copy among several can have caused.
	hasIncompleteCopy := slices.ContainsFunc(listings[p.Name], func(r *record.Volume) bool {
		return r.IsWaitingCopy() && r.MissingFiles() != "" && r.Substitute().Selection == mark.Selection
	})
	onlyAddsIncomplete := hasIncompleteCopy && mark.Selection+" "+incompleteFlag == req.selection()
	isRepetition := mark.Selection == req.selection() || onlyAddsIncomplete
	switch {
	case len(copies) > 1:
		return fault.New(fault.Precondition, "%d copies are waiting to replace it: add --cancel first", len(copies))
	case mark.For != j.live.UUID:
		return fault.New(fault.Precondition, "the copy %s was made for an earlier volume with this ID: add --cancel first", copies[0].ID)
	case isNamed:
	case !isRepetition:
		return fault.New(fault.Precondition, "the copy %s is waiting from an earlier command with %s: repeat that one, or add --cancel first", copies[0].ID, volume.Printable(mark.Selection))
	case time.Since(mark.Made) > restore.AttemptLifetime:
		return fault.New(fault.Precondition, "the copy %s has been waiting since %s, so the same command may mean another backup by now: take the copy with --from %s, or add --cancel first",
			copies[0].ID, lineage.Stamp(mark.Made), uuid)
	}
	j.State, j.incoming = Ready, copies[0]
	j.describe(j.incoming, false)
	if j.live.Dataset.EncryptionRoot() != "" && j.incoming.Dataset.EncryptionRoot() == "" {
		j.Warnings = append(j.Warnings, losesEncryption)
	}
	if j.incoming.MissingFiles() != "" && !req.Incomplete {
		return fault.New(fault.Precondition, "its restored copy lacks %s: pass --incomplete to use it all the same, or --cancel", j.incoming.MissingFiles())
	}
	return nil
}

// waitingCopies lists each pool only once.
func (s Service) waitingCopies(ctx context.Context, p *pool.Pool, live *record.Volume, listings map[string][]*record.Volume) (_ []*record.Volume, err error) {
	if listings[p.Name] == nil {
		if listings[p.Name], err = op.Get(ctx, s.Volumes.Pools().Read("replace", p.Name), p.ListVolumes); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(listings[p.Name]), func(r *record.Volume) bool { return !r.IsWaitingFor(live) }), nil
}
