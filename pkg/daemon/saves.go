package daemon

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
	"github.com/tarn-csi/tarn/pkg/status"
)

// saveInterval is the time between two comparisons of the keys with their last save and export.
const saveInterval = 30 * time.Second

// watchSaves reports the keys that were never saved, or have changed since their save or export.
func (d *daemon) watchSaves(background context.Context) {
	watcher := d.newSaveWatcher()
	if watcher == nil && d.volumes == nil {
		return
	}
	var last atomic.Pointer[status.UnsavedKeys]
	last.Store(&status.UnsavedKeys{})
	d.mon.sources.UnsavedKeys = func() status.UnsavedKeys { return *last.Load() }
	d.work.Go(func() error {
		var once op.LogOnce
		op.Every(background, saveInterval, func() bool {
			var found status.UnsavedKeys
			var saveErr, exportErr error
			if watcher != nil {
				found.Save, saveErr = watcher.Check(background)
			}
			if d.volumes != nil {
				found.Export, exportErr = keysave.CheckExport(d.cfg.StateDir, d.volumes.Reconciler().Last().Pools)
			}
			last.Store(&found)
			if err := errors.Join(saveErr, exportErr); once.IsNewError("saves", err) && background.Err() == nil {
				d.log.WithError(err).Warn("cannot compare all keys with their last save")
			}
			return true
		})
		return nil
	})
}

// newSaveWatcher returns nil on a machine that cannot save the keys.
func (d *daemon) newSaveWatcher() *keysave.Watcher {
	if holder := d.member.holder; holder != nil {
		return &keysave.Watcher{Last: holder.Saves().Last, Present: holder.Saves().Present}
	}
	if d.volumes == nil || len(d.cfg.Hosts) > 0 {
		return nil
	}
	return &keysave.Watcher{
		Last: func(context.Context) (*keysave.Save, error) { return keysave.File{StateDir: d.cfg.StateDir}.Load() },
		Present: func(context.Context) (keysave.Keys, error) {
			own, err := d.ownKeys()
			return keysave.Of(d.volumes.Publisher().MasterKey(), map[string]machines.Secrets{"": own}), err
		},
	}
}

// ownKeys returns the keys of a storage host.
func (d *daemon) ownKeys() (machines.Secrets, error) {
	own, err := d.member.keys()
	own.HasEncryptedVolumes = slices.ContainsFunc(d.volumes.Reconciler().Last().Pools, func(p report.Pool) bool {
		return slices.ContainsFunc(p.Volumes, func(v report.Volume) bool { return v.KeyRecord != "" })
	})
	return own, err
}
