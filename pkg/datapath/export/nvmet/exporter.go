// Package nvmet exports zvols over NVMe/TCP with the kernel's target. It writes to configfs
// directly, and uses neither nvmetcli nor a saved configuration.
//
// Each grant has its own subsystem with one host and one namespace. The namespace is a mapped
// device on the zvol. Each portal is a port, which the subsystems of a pool share. Every call
// compares the desired state with the kernel's, so it also completes an interrupted call.
package nvmet

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Runner runs commands. *run.Runner implements it.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Config configures an Exporter. Reading exports needs only Kernel, Naming and Log.
type Config struct {
	Kernel
	Naming volume.NQNScheme
	Log    logrus.FieldLogger
	// RunDir holds a lock file and links to devices. A reboot must empty it.
	RunDir string
	Zvols  *zvol.Opener
	// WithoutAuthentication ignores the credentials of all grants.
	WithoutAuthentication bool
	// Runner runs modprobe in Ready.
	Runner Runner
	// Passive makes Ready report problems without fixing them.
	Passive bool
}

// Exporter implements export.Exporter.
type Exporter struct {
	cfg Config
	tag string
	// lock protects the ports and their links.
	lock            *configfs.Lock
	canAuthenticate atomic.Bool
	// gateErrors holds the error of each portal that could not be closed.
	gateErrors sync.Map
	// unbound is the set of portals whose missing address has been logged.
	unbound sync.Map
}

var (
	_ export.Exporter = (*Exporter)(nil)
	_ export.Resizer  = (*Exporter)(nil)
	_ export.Gate     = (*Exporter)(nil)
)

// New returns an Exporter. It does not access the host.
func New(c Config) *Exporter {
	return &Exporter{cfg: c, tag: tagOf(c.Naming), lock: configfs.NewLock(filepath.Join(c.RunDir, "nvmet.lock"))}
}

// Ensure implements export.Exporter. It revokes access first, even if the zvol's link is missing.
// It succeeds if the host has the address of at least one portal.
func (e *Exporter) Ensure(ctx context.Context, v export.Volume) error {
	if len(v.Grants) == 0 {
		return e.Remove(ctx, v.UUID)
	}
	if err := e.begin(ctx).ensure(v); err != nil {
		return fmt.Errorf("export %s over NVMe: %w", volume.Printable(v.ID), err)
	}
	return nil
}

func (c call) ensure(v export.Volume) error {
	if err := c.validate(v); err != nil {
		return err
	}
	if err := c.revokeOthers(v.UUID, v.Grants); err != nil {
		return err
	}
	hasReader := slices.ContainsFunc(v.Grants, func(g export.Grant) bool { return g.ReadOnly })
	hasGrown, err := c.ensureDevices(v, hasReader)
	if err != nil {
		return err
	}
	for _, g := range v.SortedGrants() {
		s := c.subsystemOf(v.UUID, g)
		if err := c.ensureSubsystem(s, g); err != nil {
			return err
		}
		// Link last. A node that reconnects to a subsystem without its namespace deletes the disk.
		if err := c.ensureLinks(s.nqn, v.Portals); err != nil {
			return err
		}
	}
	if hasGrown {
		err = c.announceSize(v.UUID)
	}
	if err != nil || hasReader {
		return err
	}
	return c.removeDevice(c.deviceName(v.UUID, true))
}

func (e *Exporter) validate(v export.Volume) error {
	if v.SizeBytes <= 0 || v.SizeBytes%mapper.SectorBytes != 0 {
		return fault.New(fault.Invalid, "a device of %d bytes cannot be exported", v.SizeBytes)
	}
	if len(v.Portals) == 0 {
		return fault.New(fault.Invalid, "no portal is configured")
	}
	for _, g := range v.Grants {
		if s, ok := e.cfg.Naming.ParseSubsystem(e.subsystemOf(v.UUID, g).nqn); !ok || s.Publication != g.Publication {
			return fault.New(fault.Invalid, "UUID %q and node %q do not form a valid NQN", volume.Printable(v.UUID), volume.Printable(g.Node))
		}
	}
	return nil
}

// revokeOthers removes the subsystems of the publications without a grant.
func (c call) revokeOthers(uuid string, grants []export.Grant) error {
	list, err := c.subsystems(uuid)
	if err != nil {
		return err
	}
	for _, s := range list {
		if !slices.ContainsFunc(grants, func(g export.Grant) bool { return c.subsystemOf(uuid, g) == s }) {
			err = errors.Join(err, c.removeSubsystem(s))
		}
	}
	return err
}

// Remove implements export.Exporter. When it returns nil, no write of a node is still running.
func (e *Exporter) Remove(ctx context.Context, uuid string) error {
	if !volume.ValidUUID(uuid) {
		return fault.New(fault.Invalid, "%q is not a valid volume UUID", volume.Printable(uuid))
	}
	c := e.begin(ctx)
	err := c.revokeOthers(uuid, nil)
	if err == nil {
		err = c.removeDevice(e.deviceName(uuid, true))
	}
	if err == nil {
		err = c.removeDevice(e.deviceName(uuid, false))
	}
	if err != nil {
		return fmt.Errorf("remove the subsystems %s: %w", e.Name(uuid), err)
	}
	return nil
}

// Resize implements export.Resizer.
func (e *Exporter) Resize(ctx context.Context, v export.Volume) error {
	c := e.begin(ctx)
	if _, exists, err := e.findDevice(e.deviceName(v.UUID, false)); !exists {
		return err
	}
	_, hasReader, err := e.findDevice(e.deviceName(v.UUID, true))
	if err != nil {
		return err
	}
	if _, err := c.ensureDevices(v, hasReader); err != nil {
		return err
	}
	return c.announceSize(v.UUID)
}
