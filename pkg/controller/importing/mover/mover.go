package mover

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/oldtarget"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ZFS has the methods of zfs.Client that a Mover needs.
type ZFS interface {
	pool.ZFS
	MountedAt(ctx context.Context, dataset string) (dir string, isMounted bool, err error)
	Unmount(ctx context.Context, dir string) error
	MountAndShare(ctx context.Context, dataset string) error
}

// NFS has the methods of nfsd.Releaser that a Mover needs.
type NFS interface {
	CheckIdle(dir string) error
	ReleaseFilesystem(ctx context.Context, dir string, alive []netip.Addr) error
}

// Mover answers the steps of an import.
type Mover struct {
	// Parents is the setting importFrom.
	Parents []string
	// HostNames has the names under which a cluster can list this machine.
	HostNames []string
	// Resolve returns the addresses of a name or of a literal address, and Addresses returns those of this machine.
	Resolve   func(ctx context.Context, name string) ([]netip.Addr, error)
	Addresses func() ([]netip.Addr, error)

	Volumes *controller.Service
	Adopter *adopt.Adopter
	ZFS     ZFS
	Zvols   *zvol.Opener
	NFS     NFS
	// ExportsFile is /etc/exports, except in tests.
	ExportsFile string
	Saver       oldtarget.Saver
	// Users describes the processes and the additional mounts that use a dataset.
	Users func(dataset string) ([]string, error)
	// DeviceUsers describes the targets and devices that hold a zvol.
	DeviceUsers func(ctx context.Context, dataset string) ([]string, error)

	Configfs     configfs.FS
	ConfigfsLock *configfs.Lock
	Log          logrus.FieldLogger
}

// call is one step for one dataset.
type call struct {
	*Mover
	importing.Request
	answer  importing.Answer
	dataset zfs.Dataset
	// journal is nil before Prepare, and after Return or Finish.
	journal *journal
	// pool is nil while the dataset is below its old parent.
	pool *pool.Pool
	// keepsSnapshots is true if a returned dataset has snapshots that Tarn has taken.
	keepsSnapshots bool
}

var steps = map[importing.Step]func(*call, context.Context) error{
	importing.Locate:      func(*call, context.Context) error { return nil },
	importing.CheckImport: (*call).checkImport,
	importing.CheckUndo:   (*call).checkUndo,
	importing.Prepare:     (*call).prepare,
	importing.Move:        (*call).move,
	importing.Return:      (*call).giveBack,
	importing.Finish:      (*call).finish,
}

// Do runs a step, which continues if ctx ends. Only Locate accepts a missing dataset.
func (m *Mover) Do(ctx context.Context, r importing.Request) (importing.Answer, error) {
	step := steps[r.Step]
	if step == nil {
		return importing.Answer{}, fault.New(fault.Invalid, "the step %q is unknown: upgrade Tarn on this host", volume.Printable(string(r.Step)))
	}
	if err := r.Source.CheckName(); err != nil {
		return importing.Answer{}, err
	}
	spec := op.Spec{What: "import", Keys: []string{"import " + r.Source.Name}, Detached: true, Wait: time.Minute, Background: true}
	return op.Get(ctx, m.Volumes.Pools().Operation("", spec), func(ctx context.Context) (importing.Answer, error) {
		c := &call{Mover: m, Request: r}
		err := c.locate(ctx)
		if err == nil && c.dataset.Name == "" && r.Step != importing.Locate {
			err = fault.New(fault.NotFound, "the dataset %s is missing", r.Source.Name)
		}
		if err == nil {
			err = step(c, ctx)
		}
		return c.answer, err
	})
}

func (c *call) note(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(c.answer.Notes, text) {
		c.answer.Notes = append(c.answer.Notes, text)
	}
}

// addObstacles ignores nil errors.
func (c *call) addObstacles(errs ...error) {
	for _, err := range errs {
		if err != nil {
			c.answer.Obstacles = append(c.answer.Obstacles, err.Error())
		}
	}
}

// require runs a check, and turns its obstacles into an error.
func (c *call) require(ctx context.Context, check func(context.Context) error) error {
	if err := check(ctx); err != nil || len(c.answer.Obstacles) == 0 {
		return err
	}
	return refusal("%s", strings.Join(c.answer.Obstacles, "\n"))
}

func refusal(format string, args ...any) error { return fault.New(fault.Precondition, format, args...) }

func (c *call) isDisk() bool { return c.dataset.Type() == zfs.Volume }

func (c *call) reload(ctx context.Context, name string) error {
	d, err := c.ZFS.Get(ctx, name)
	if err == nil {
		c.dataset = d
	}
	return pool.WrapError(err, "read %s", name)
}
