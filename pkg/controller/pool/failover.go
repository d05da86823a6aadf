package pool

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// Failover describes a pool that only Pacemaker may import. Other pools have a nil Failover.
type Failover struct {
	// Host is the name of this host in its reports.
	Host string
	// CheckImport returns an error if the pool is imported from the wrong devices. It must not block.
	CheckImport func() error
}

// ImportAdvice returns the remedy for a pool that is not imported. It returns manual if f is nil.
func (f *Failover) ImportAdvice(manual string) string {
	if f == nil {
		return manual
	}
	return directory.FailoverAdvice
}

func (f *Failover) refusal() error {
	if f != nil {
		if err := f.CheckImport(); err != nil {
			return fault.New(fault.Unavailable, "%w", err)
		}
	}
	return nil
}

// recordImport stores the import in which parent was read. It only logs a failure, because a full pool must still be served.
func (f *Failover) recordImport(ctx context.Context, p *Pool, parent zfs.Dataset, id string) {
	if f == nil || id == "" || p.Locate().ImportID != id {
		return
	}
	earlier, isRecorded := record.EarlierImports(parent, f.Host, id)
	p.changeImportState(func(st *ImportState) { st.Replaces = earlier })
	if !isRecorded {
		if err := p.cfg.ZFS.Set(ctx, p.Parent, record.ImportsSetting(earlier, f.Host, id)); p.set.logOnce.IsNewError("import "+p.Name, err) {
			p.cfg.Log.WithError(err).WithField("pool", p.Name).Warn("cannot record the import in the pool")
		}
	}
}
