package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// repositoryTimeout keeps a hung backup target from hiding the rest of a description.
const repositoryTimeout = time.Minute

// Description is the output of `tarn describe`. Its JSON fields must stay compatible.
type Description struct {
	ID string `json:"id"`
	// Host and Volume are unset if the pool cannot be read.
	Host   string      `json:"host,omitempty"`
	Volume *api.Volume `json:"volume,omitempty"`
	// Problems lists the claim's problems in Kubernetes, such as a lost node. The caller of Describe fills it in.
	Problems []string `json:"problems,omitempty"`
	// Standbys is set instead of Volume. It lists the other copies of the pool.
	Standbys []Replica `json:"standbys,omitempty"`
	// Backups lists what the repositories have of the volume, oldest first. BackupsError explains what it may lack.
	Backups      []backup.Row `json:"backups"`
	BackupsError string       `json:"backupsError,omitempty"`
	// History has all that the claim can go back to, including the data of its earlier volumes.
	History []Point `json:"history"`
	// HistoryError names the pools that History lacks, or else the repositories for a deleted claim.
	HistoryError string `json:"historyError,omitempty"`
}

// LastBackup returns the newest backup that is complete and undamaged, or nil.
func (d Description) LastBackup() *backup.Row {
	for _, b := range slices.Backward(d.Backups) {
		if !b.Damaged && b.IsComplete() {
			return &b
		}
	}
	return nil
}

// Describe returns the state of a volume, and all copies of its data. If name is the ID of a volume that is lost or
// cannot be read, it returns the error together with the copies that remain. So it does for a deleted claim, but without an ID.
func (f *Fleet) Describe(ctx context.Context, name string) (d Description, err error) {
	switch d.ID, err = f.FindVolume(ctx, name); {
	case err == nil:
		err = f.addVolume(ctx, &d)
	case strings.Contains(name, "/") && slices.Contains(f.Pools, poolOf(name)):
		d.ID = name
	case fault.Kind(err) == fault.NotFound:
		if f.addHistory(ctx, &d, name); len(d.History) > 0 {
			err = fault.New(fault.NotFound, "%s has no volume now, but it has earlier data", volume.Printable(name))
		}
		d.HistoryError = cmp.Or(d.HistoryError, d.BackupsError)
		return d, err
	default:
		return d, err
	}
	if d.Volume == nil {
		replicas, unread := f.Replicas(ctx, false)
		d.Standbys = slices.DeleteFunc(replicas, func(r Replica) bool { return r.Pool != poolOf(d.ID) || r.Role != report.RoleStandby })
		if unread != nil && !strings.Contains(err.Error(), unread.Error()) {
			err = errors.Join(err, unread)
		}
	}
	f.addHistory(ctx, &d, d.ID)
	return d, err
}

func (f *Fleet) addVolume(ctx context.Context, d *Description) error {
	h, err := f.hostOf(d.ID)
	if err != nil {
		return err
	}
	list, err := listPools(ctx, f, api.ListVolumes, poolOf(d.ID))
	if err != nil {
		return err
	}
	i := slices.IndexFunc(list, func(v api.Volume) bool { return v.ID == d.ID })
	if i < 0 {
		return fault.New(fault.NotFound, "volume %s has just been deleted", d.ID)
	}
	d.Host, d.Volume = h.Name, &list[i]
	return nil
}

// addHistory also sets the backups.
func (f *Fleet) addHistory(ctx context.Context, d *Description, name string) {
	names := []string{name}
	if v := d.Volume; v != nil {
		names = distinct([]string{v.UUID, cmp.Or(v.Owner.String(), v.UUID)}) // a rebind changes the ID
	}
	backups := f.listBackups(ctx, d, catalog.Selection{Names: names, IsConfined: true, WithFormer: true})
	limited, cancel := context.WithTimeout(ctx, answerTimeout) // a hung pool elsewhere must not hide the rest
	defer cancel()
	trash, trashErr := listPools(limited, f, api.ListPoolTrash, f.Pools...)
	h := newHistory(name, d.Volume, trash, backups)
	pools := f.Pools
	if d.Volume != nil {
		pools = distinct(append(idsOf(h.trashed, func(e report.TrashEntry) string { return poolOf(e.ID) }), poolOf(d.ID)))
	}
	snapshots, snapshotsErr := listPools(ctx, f, api.ListSnapshots, pools...)
	d.History, d.HistoryError = h.list(snapshots, backups), report.ErrorText(cmp.Or(trashErr, snapshotsErr))
	d.Backups = slices.DeleteFunc(backups, func(b backup.Row) bool { return d.Volume != nil && b.UUID != d.Volume.UUID })
}

// listBackups reads the repositories, because the time on the volume stays when a backup is removed or damaged.
func (f *Fleet) listBackups(ctx context.Context, d *Description, selection catalog.Selection) []backup.Row {
	ctx, cancel := context.WithTimeout(ctx, repositoryTimeout)
	defer cancel()
	r, err := Backups{f}.List(ctx, backup.Scope{Selection: selection}, nil)
	if err != nil && !errors.Is(err, ErrNoTarget) {
		r.Failures = append(r.Failures, err.Error())
	}
	d.BackupsError = strings.Join(r.Failures, "; ")
	slices.SortStableFunc(r.Backups, func(a, b backup.Row) int { return a.Time.Compare(b.Time) })
	return append([]backup.Row{}, r.Backups...)
}
