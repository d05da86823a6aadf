package assemble

import (
	"errors"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
)

// daemonInstance controls the daemon's access to parent datasets. The daemon must acquire
// the instance lock before it uses any of them.
type daemonInstance struct{ *lock.Instance }

func (d daemonInstance) Admit(string) error { return d.Take() }

// commandInstance controls a CLI command's access to parent datasets. It refuses a dataset
// that a daemon is using. Commands do not reconcile exports, so they do not need the
// instance lock.
type commandInstance struct{ *lock.Instance }

func (c commandInstance) Admit(parent string) error { return c.CheckIdle(parent) }

// DaemonVolumes returns the controller for tarn serve. It fails if an unrelated daemon has
// the instance lock. During a restart, the previous daemon can still have the lock. In that
// case the controller opens its pools after the previous daemon exits.
func DaemonVolumes(c config.Config, master chap.Key, runner *run.Runner, log logrus.FieldLogger) (*controller.Service, error) {
	instance, err := c.InstanceLock()
	if err != nil {
		return nil, err
	}
	volumes, err := newVolumes(c, daemonInstance{instance}, master, runner, log, false)
	if err != nil {
		return nil, err
	}
	if err := instance.Take(); err != nil && !errors.Is(err, fault.Unavailable) {
		return nil, err
	}
	return volumes, nil
}

// CommandVolumes returns the controller for a command other than tarn serve.
func CommandVolumes(c config.Config, master chap.Key, log logrus.FieldLogger, passive bool) (*controller.Service, error) {
	instance, err := c.InstanceLock()
	if err != nil {
		return nil, err
	}
	return newVolumes(c, commandInstance{instance}, master, run.New(log), log, passive)
}
