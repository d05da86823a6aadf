package ephemeral

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// operationTimeout limits a call that has no deadline.
	operationTimeout = 15 * time.Minute
	// rollbackTimeout limits the rollback of a failed publish. The rollback needs its own
	// timeout, because the caller's deadline has often expired before the rollback starts.
	rollbackTimeout = time.Minute
)

// Controller creates and exports volumes. It is either a *controller.Service in this process
// or a client of another process's socket.
type Controller interface {
	Get(ctx context.Context, volumeID string) (volume.Volume, error)
	Create(ctx context.Context, r provision.CreateRequest) (volume.Volume, error)
	Publish(ctx context.Context, r publish.Request) (map[string]string, error)
	Unpublish(ctx context.Context, volumeID, nodeID string) error
	Delete(ctx context.Context, volumeID string) error
}

// Config holds the settings and dependencies of a Service.
type Config struct {
	// Pool is the pool that the administrator chose for ephemeral volumes. If it is empty, new
	// volumes are rejected.
	Pool string
	// Protocols lists the protocols enabled on the node. The first is the default.
	Protocols []string
	// DefaultBytes and MaxBytes are the default and maximum size of a volume.
	DefaultBytes, MaxBytes int64
	// MaxVolumes limits the number of ephemeral volumes on this node.
	MaxVolumes int64
	Controller Controller
	Node       *node.Service
	// Dir is a persistent host directory for the records and staging paths. New creates it if
	// necessary.
	Dir string
	// Log receives warnings.
	Log logrus.FieldLogger
}

// Service manages the ephemeral volumes of one node. It is safe for concurrent use.
type Service struct {
	cfg     Config
	records recordStore
	// limitMu makes checking MaxVolumes and adding a record atomic.
	limitMu sync.Mutex
}

// New returns a Service and prepares its directory.
func New(cfg Config) (*Service, error) {
	switch {
	case !filepath.IsAbs(cfg.Dir):
		return nil, fault.New(fault.Invalid, "ephemeral volume directory %q is not an absolute path", cfg.Dir)
	case cfg.Controller == nil || cfg.Node == nil || len(cfg.Protocols) == 0 || cfg.Log == nil:
		return nil, fault.New(fault.Invalid, "ephemeral volumes need a controller, a node service, at least one protocol and a logger")
	}
	l := recordStore{cfg.Dir}
	if err := l.open(); err != nil {
		return nil, err
	}
	return &Service{cfg: cfg, records: l}, nil
}

// handlePattern matches a handle, which is the ID that the orchestrator gives to an
// ephemeral volume. The pattern never matches the driver's own volume IDs, because they
// contain a slash.
var handlePattern = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$`)

// VolumeID translates the orchestrator's ID of an ephemeral volume into the driver's volume
// ID. It returns any other ID unchanged.
func (s *Service) VolumeID(id string) (string, error) {
	if !handlePattern().MatchString(id) {
		return id, nil
	}
	r, err := s.records.read(id)
	if err != nil || r == nil {
		return id, err
	}
	return r.VolumeID, nil
}

// withLock runs fn while holding the volume's lock.
func (s *Service) withLock(ctx context.Context, what, handle string, fn func(context.Context) error) error {
	return s.cfg.Node.Operations().Do(ctx, op.Spec{What: what, Keys: []string{"ephemeral " + handle}, Timeout: operationTimeout}, fn)
}

// nameOf returns the volume name to pass to the controller. It depends only on the handle,
// so a retry gets the same volume ID.
func nameOf(handle string) string { return "ephemeral-" + handle }

func (s *Service) volumeID(handle string) string {
	return volume.ID{Pool: s.cfg.Pool, Component: volume.NameComponent(nameOf(handle))}.String()
}

// isEphemeral reports whether v was created as an ephemeral volume.
func isEphemeral(v volume.Volume) bool { return v.Context[volume.ContextEphemeral] == "true" }

// isNonFinal reports whether err tells the orchestrator that the publish might be partly
// done. After such an error, the orchestrator must call Unpublish to clean up. After any
// other error, the orchestrator can assume that nothing was created.
func isNonFinal(ctx context.Context, err error) bool {
	switch kind := fault.Kind(err); kind {
	case nil:
		return ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	default:
		return slices.Contains([]error{fault.Unavailable, fault.Busy, fault.Aborted, fault.Exhausted}, kind)
	}
}

// checkCapability returns an error unless c describes a writable filesystem on a single
// node.
func checkCapability(c volume.Capability) error {
	switch {
	case c.Type != volume.Mount:
		return fault.New(fault.Invalid, "an ephemeral volume must be a filesystem: use a claim for a block volume")
	case c.Mode.MultiNode() || c.Mode.ReaderOnly():
		return fault.New(fault.Invalid, "an ephemeral volume needs a writable single-node access mode, not %s", c.Mode)
	}
	return nil
}
