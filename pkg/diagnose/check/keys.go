package check

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const keyLine = "chap key"

// Keys checks the CHAP key file for the configured mode. Call Keys before the chroot into
// the host's root directory, because the file is mounted in the container. Call Run after
// the chroot.
func (c *Checker) Keys() []Finding {
	switch {
	case !c.cfg.UsesCredentials():
		return nil
	case c.cfg.Mode == config.Node && c.cfg.KeyService.Dir != "":
		return []Finding{c.fetchedKey()}
	case c.cfg.Mode == config.Node:
		return []Finding{c.key(c.cfg.NodeKeyFile, warn(keyLine,
			"if any pool has chap: derived, run `tarn key NODE` on the storage host and save the output in this file",
			"%s is missing", c.cfg.NodeKeyFile))}
	case !c.cfg.NeedsCHAPKey():
		return nil
	}
	file := c.cfg.MasterKeyFile
	if secret := c.cfg.MasterKeySecret; secret != "" && c.cfg.Mode == config.Controller {
		return []Finding{c.key(file, warn(keyLine, "wait two minutes, then read the events of the controller's pod", "the Secret %s is not mounted yet", secret))}
	}
	if c.cfg.Mode == config.All {
		// If the key file is missing in the container, check the path on the host, because the
		// daemon falls back to that path.
		if _, err := os.Stat(c.host.path(file)); errors.Is(err, fs.ErrNotExist) {
			file = filepath.Join(c.cfg.HostRoot, file)
		}
		return []Finding{c.key(file, ok(keyLine, "%s will be created at the first start", file))}
	}
	return []Finding{c.key(file, fail(keyLine, "create the master key with `tarn key --create`, then print each node's key with `tarn key NODE`",
		"%s is missing", file))}
}

// fetchedKey checks that a node has a key from the controller, or else a key file.
func (c *Checker) fetchedKey() Finding {
	file := c.cfg.FetchedKeyFile()
	if _, err := os.Stat(c.host.path(filepath.Join(c.cfg.HostRoot, file))); err == nil {
		return ok(keyLine, "%s", file)
	}
	return c.key(c.cfg.NodeKeyFile, warn(keyLine, "if any pool has chap: derived, wait two minutes, then read this pod's log and the controller's events", "not fetched from the controller yet"))
}

// key checks a key file without revealing its content. If the file does not exist, the
// result is the finding that the caller passed in.
func (c *Checker) key(file string, missing Finding) Finding {
	path := c.host.path(file)
	_, err := chap.ReadKey(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return missing
	case errors.Is(err, fs.ErrPermission):
		return warn(keyLine, "run it again as root", "%s cannot be read", file)
	case err != nil:
		return fail(keyLine, "restore the key from a backup, because a new master key locks every node out", "%v", err)
	}
	if loose := c.describeLooseMode(file, 0o077); loose != "" {
		return warn(keyLine, "chmod 600 "+file, "%s", loose)
	}
	if loose := c.describeLooseMode(filepath.Dir(file), 0o022); loose != "" {
		return warn(keyLine, "chmod go-w "+filepath.Dir(file), "%s, so those users can replace the key file", loose)
	}
	return ok(keyLine, "%s", file)
}

// describeLooseMode returns a warning if a file's mode includes any of the given permission
// bits, and "" otherwise. A sticky directory causes no warning, because users cannot replace
// each other's files there.
func (c *Checker) describeLooseMode(file string, bits fs.FileMode) string {
	st, err := os.Stat(c.host.path(file))
	if err != nil || st.Mode()&bits == 0 || st.Mode()&fs.ModeSticky != 0 {
		return ""
	}
	return file + " is accessible to other users (" + st.Mode().String() + ")"
}

// chapPairs checks the file permissions of stored CHAP credentials. Pools with the setting
// "chap: secrets" store such credentials.
func (c *Checker) chapPairs() Finding {
	dir := filepath.Join(c.cfg.StateDir, "chap")
	var loose []string
	for _, file := range append(c.host.glob(strings.TrimPrefix(dir, "/")+"/*"), dir) {
		if text := c.describeLooseMode(file, 0o077); text != "" {
			loose = append(loose, text)
		}
	}
	if len(loose) > 0 {
		return warn("chap pairs", "chmod -R go= "+dir, "%s", volume.ShortList(loose))
	}
	return ok("chap pairs", "in %s", dir)
}

// chap warns about pools whose iSCSI targets require no authentication.
func (c *Checker) chap(_ context.Context, add func(...Finding)) {
	for _, p := range c.cfg.Pools {
		if p.CHAP == volume.CHAPNone {
			add(warn("chap of pool "+p.Name, "set chap: derived", "none, so anyone who knows a node's initiator name can read its volumes"))
			continue
		}
		add(ok("chap of pool "+p.Name, "%s", p.CHAP))
	}
	if slices.ContainsFunc(c.cfg.Pools, func(p config.Pool) bool { return p.CHAP == volume.CHAPSecrets }) {
		add(c.chapPairs())
	}
}
