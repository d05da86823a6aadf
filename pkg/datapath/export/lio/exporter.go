// Package lio exports zvols over iSCSI with the kernel's SCSI target, LIO. It writes to
// configfs directly and uses neither targetcli nor a saved configuration.
//
// A volume has one target with the portal group tpgt_1, one LUN and one backstore. Each
// grant is an ACL. Every call compares the desired state with the kernel's, so it also
// repairs the leftovers of an interrupted call. The caller decides which nodes get access.
package lio

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Runner runs commands. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Config configures an Exporter. FS, Naming, LockPath and Log are required.
type Config struct {
	FS     configfs.FS
	Naming volume.IQNScheme
	// LockPath is the file that processes lock before they write to configfs. Reading does not
	// need the lock.
	LockPath string
	Log      logrus.FieldLogger
	// Runner runs modprobe in Ready. If it is nil, no modules are loaded.
	Runner Runner
	// Passive makes Ready report problems without fixing them.
	Passive bool
	// Zvols opens the devices. The default is zvol.NewOpener.
	Zvols *zvol.Opener
	// SourceAt is zvol.SourceAt, except in tests. If it is nil, no status has an ActualSource.
	SourceAt func(ctx context.Context, number string) (string, error)
}

// Exporter implements export.Exporter. It is safe for concurrent use, and several Exporters
// can run on the same host.
type Exporter struct {
	fs           configfs.FS
	naming       volume.IQNScheme
	lock         *configfs.Lock
	log          logrus.FieldLogger
	runner       Runner
	passive      bool
	zvols        *zvol.Opener
	sourceAt     func(ctx context.Context, number string) (string, error)
	skipReadBack bool
	// verified holds, by UUID, the backstoreState of the targets that serve the right zvol.
	verified *sync.Map
	// surveyed holds the targets by UUID. It is nil unless Survey has returned this Exporter.
	surveyed map[string]state
}

var (
	_ export.Exporter = (*Exporter)(nil)
	_ export.Surveyor = (*Exporter)(nil)
)

// New returns an Exporter. It does not access the host.
func New(c Config) *Exporter {
	e := &Exporter{
		fs:       c.FS,
		naming:   c.Naming,
		lock:     configfs.NewLock(c.LockPath),
		log:      c.Log,
		runner:   c.Runner,
		passive:  c.Passive,
		zvols:    c.Zvols,
		sourceAt: c.SourceAt,
		verified: &sync.Map{},
	}
	if e.zvols == nil {
		e.zvols = zvol.NewOpener(c.Log)
	}
	return e
}

// Ensure implements export.Exporter. It returns fault.Precondition if the volume's target
// maps another device or the device has another user. It returns fault.Unavailable if the
// device does not appear in time with the expected size.
//
// If Ensure is interrupted, no node has more access than the old or new grants allow.
//
// ctx is checked between configfs operations. An operation that waits in the kernel for
// pending I/O can outlast the deadline.
func (e *Exporter) Ensure(ctx context.Context, v export.Volume) error {
	if len(v.Grants) == 0 {
		return e.Remove(ctx, v.UUID)
	}
	spec, err := e.newSpec(v)
	if err != nil {
		return err
	}
	var isServed bool
	served := func() (bool, error) {
		enabled, err := e.tree(ctx).Read(path.Join(spec.backstore, "enable"))
		isServed = enabled == "1"
		return isServed, err
	}
	err = e.zvols.With(ctx, spec.source, spec.sizeBytes, served, func(d zvol.Device) error {
		spec.device = d
		if s, ok := e.surveyed[v.UUID]; ok && isServed && len(s.differences(spec)) == 0 {
			return nil
		}
		// Compare first without the lock, because the target may need no change.
		s, err := e.tree(ctx).state(spec.targetPaths)
		if ctx.Err() == nil && (err != nil || len(s.differences(spec)) == 0) {
			return err
		}
		if err := e.write(ctx, spec, s); err != nil || e.skipReadBack {
			return err
		}
		return e.tree(ctx).verify(spec) // Reading needs no lock.
	})
	if err != nil {
		return fmt.Errorf("export %s over iSCSI: %w", volume.Printable(v.ID), err)
	}
	return nil
}

// write changes a target to match spec. s is the target's state, which was read without the
// lock.
//
// All targets share the HBA and the listening sockets. Creating a target never removes these
// shared objects, so new targets are created in parallel. Any other change can remove them, and
// therefore takes the exclusive lock.
func (e *Exporter) write(ctx context.Context, spec targetSpec, s state) error {
	if !s.exists && !s.backstore.exists {
		// If several callers create the same target, only one can create the backstore's directory.
		// The others get fs.ErrExist and continue under the exclusive lock.
		if err := e.create(ctx, spec); !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return e.withLock(ctx, func(t tree) error { return t.apply(spec) })
}

func (e *Exporter) create(ctx context.Context, spec targetSpec) error {
	release, err := e.lock.AcquireShared(ctx)
	if err != nil {
		return err
	}
	defer release()
	return e.tree(ctx).change(spec, state{})
}

// Remove implements export.Exporter. It returns fault.Precondition if another target maps
// the volume's backstore.
func (e *Exporter) Remove(ctx context.Context, uuid string) error {
	if !volume.ValidUUID(uuid) {
		return fault.New(fault.Invalid, "%q is not a valid volume UUID", volume.Printable(uuid))
	}
	n := e.pathsFor(uuid)
	defer e.verified.Delete(uuid)
	if err := e.withLock(ctx, func(t tree) error { return t.remove(n) }); err != nil {
		return fmt.Errorf("remove target %s: %w", n.iqn, err)
	}
	return nil
}

// withLock runs fn while holding the exclusive configfs lock.
func (e *Exporter) withLock(ctx context.Context, fn func(tree) error) error {
	release, err := e.lock.Acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	return fn(e.tree(ctx))
}
