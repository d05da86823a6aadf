package adopt

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkDataset returns an error if the dataset's type or properties prevent adoption.
func (a *adoption) checkDataset(ctx context.Context) error {
	d := a.dataset
	refuse := func(format string, args ...any) error {
		return fault.New(fault.Precondition, d.Name+" cannot be adopted: "+format, args...)
	}
	if err := a.adoptKey(ctx); err != nil {
		return err
	}
	if format, _ := d.Value("keyformat"); a.dataset.KeyMissing() && format == "raw" {
		return refuse("its encryption key is not loaded: restore the property %s from the output of `tarn keys export`, or run `zfs load-key`", volume.PropKey)
	}
	if a.dataset.KeyMissing() {
		return refuse("its encryption key is not loaded: run `zfs load-key`")
	}
	if !a.p.CanMove(d) && strings.HasPrefix(d.Name, d.EncryptionRoot()+"/") && a.request.DryRun { // ZFS would refuse the rename
		return refuse("it cannot leave its encryption root %s: put %s below that root, or copy the data", d.EncryptionRoot(), a.p.Parent)
	}
	if token, set := d.Value("receive_resume_token"); set && token != "" {
		return refuse("its `zfs receive` is incomplete")
	}
	if v, _ := d.Value("readonly"); v == "on" {
		return refuse("it is read-only, and nodes would not be able to write; run `zfs set readonly=off %s`", d.Name)
	}
	if want := record.DatasetType(a.request.Protocol); d.Type() != want {
		return refuse("protocol %s needs a %s, but the dataset is a %s", a.request.Protocol, want, d.Type())
	}
	parent, err := a.ad.cfg.ZFS.Get(ctx, a.p.Parent)
	if err != nil {
		return pool.WrapError(err, "read parent %s", a.p.Parent)
	}
	if mark := record.ReadDriverMark(parent); !mark.Own || mark.Driver != a.ad.cfg.Driver {
		return refuse("parent %s belongs to no driver yet: start the daemon once to initialize the parent dataset", a.p.Parent)
	}
	children, err := a.ad.cfg.ZFS.Inventory(ctx, d.Name)
	if err != nil {
		return pool.WrapError(err, "list the children of %s", d.Name)
	}
	if i := slices.IndexFunc(children, func(c zfs.Dataset) bool { return !c.Snapshot() }); i >= 0 {
		return refuse("it has the child dataset %s: move or adopt the child first", children[i].Name)
	}
	if a.isInPlace() {
		return nil
	}
	switch _, err := a.ad.cfg.ZFS.Get(ctx, a.to); {
	case err == nil:
		return fault.New(fault.Exists, "the name is taken: %s exists; choose a different volume name with --name", a.to)
	case !errors.Is(err, zfs.ErrNotExist):
		return pool.WrapError(err, "read %s", a.to)
	}
	return nil
}
