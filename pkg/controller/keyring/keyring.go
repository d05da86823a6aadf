package keyring

import (
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
)

// Workers is the number of volumes per pool and KMS that are unlocked or checked concurrently.
const Workers = 8

// Config holds the settings and dependencies of a Keyring.
type Config struct {
	ZFS pool.ZFS
	// KMS wraps the keys of encrypted volumes.
	KMS kms.Clients
	// Operation is the timeout of a call that changes a pool or an export.
	Operation time.Duration
	// LockDir holds the lock file of the keys.
	LockDir string
	Log     logrus.FieldLogger
}

// Keyring loads, unloads, checks and rotates the keys of encrypted volumes.
type Keyring struct {
	cfg   Config
	pools *pool.Set

	keyUsers keyUsers
	logOnce  op.LogOnce
}

// New returns a Keyring.
func New(cfg Config, pools *pool.Set) *Keyring {
	return &Keyring{cfg: cfg, pools: pools}
}
