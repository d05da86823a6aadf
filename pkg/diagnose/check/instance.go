package check

import (
	"errors"
	"io/fs"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

// instance checks for a conflicting daemon. A daemon conflicts if it uses the configured
// instance name with different parent datasets.
func (c *Checker) instance() Finding {
	const name = "instance"
	i, err := c.cfg.InstanceLock()
	if err != nil {
		return fail(name, "correct `instance` and `iqnPrefix`", "%v", err)
	}
	i.Dir = c.host.path(lock.HostDir)
	rival, found, err := i.Rival()
	switch {
	case err != nil:
		return warn(name, "run it again with sudo", "%v", err)
	case found:
		return fail(name, lock.Advice, "%s is in use by %s", i.Name, rival)
	}
	return ok(name, "no other daemon uses %s", i.Name)
}

// directories warns if the lock directory or the state directory is world-writable.
func (c *Checker) directories() Finding {
	const name = "directories"
	for _, dir := range []string{c.cfg.RunDir, c.cfg.StateDir} {
		info, err := os.Stat(c.host.path(dir))
		switch {
		case errors.Is(err, fs.ErrNotExist): // tarn serve creates a missing directory
		case err != nil:
			return warn(name, "run it again with sudo", "%v", err)
		case info.Mode().Perm()&0o002 != 0:
			return warn(name, "set `runDir` and `stateDir` to directories that only root can write to", "every user can write to %s", dir)
		}
	}
	return ok(name, "%s and %s are not world-writable", c.cfg.RunDir, c.cfg.StateDir)
}
