package member

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// OpenKeys returns a function that reads the keys of a host. In a container, call OpenKeys before the chroot.
func OpenKeys(c config.Config, pairKeyFile string) func() (machines.Secrets, error) {
	folder := os.DirFS(filepath.Dir(c.KMSKeyFile))
	if c.HostRoot != "" {
		if mounted, err := os.OpenRoot(filepath.Dir(c.KMSKeyFile)); err == nil { // otherwise the path is on the host
			folder = mounted.FS()
		}
	}
	var sources []*secrets.Source
	for _, t := range c.Backup.Targets {
		sources = append(sources, secrets.Open(t.Secrets))
	}
	return func() (k machines.Secrets, err error) {
		k = readUnshared(c, sources)
		if k.KMS = c.KMS; len(c.KMS) > 0 {
			k.KMSKeys, err = unlessMissing(fs.ReadFile(folder, filepath.Base(c.KMSKeyFile)))
		}
		if h, _ := c.Hosts.Find(c.HostName); err == nil && h.Failover.IsSet() {
			k.PairKey, err = unlessMissing(os.ReadFile(pairKeyFile))
		}
		return k, err
	}
}

// readUnshared returns no error, because a join does not need these secrets. sources has an entry for each backup target.
func readUnshared(c config.Config, sources []*secrets.Source) (k machines.Secrets) {
	for i, t := range c.Backup.Targets {
		target, err := ReadTarget(t, sources[i])
		if err == nil {
			target.RepositoryID, err = repositoryID(c, t, sources[i])
			k.Targets = append(k.Targets, target)
		}
		if err != nil {
			k.Unreadable = append(k.Unreadable, "backup target "+t.Name+": "+err.Error())
		}
	}
	return k
}

// repositoryID passes a restored ID on until the daemon has found that repository, or a user has accepted another.
func repositoryID(c config.Config, t config.BackupTarget, source *secrets.Source) (string, error) {
	restored, restoredErr := source.RestoredID()
	seen, seenErr := secrets.Seen{StateDir: c.StateDir, Target: t.Name, Address: t.Repository}.ID(restored)
	return cmp.Or(seen, restored), errors.Join(restoredErr, seenErr)
}

// ReadTarget returns the secrets of a backup target in a form that works on another host.
func ReadTarget(t config.BackupTarget, source *secrets.Source) (machines.Target, error) {
	target := machines.Target{Name: t.Name, Repository: t.Repository, Installation: t.Installation, Entries: map[string][]byte{}}
	values, err := source.Read()
	if err != nil {
		return target, err
	}
	for name, value := range values.Env {
		// Read returns the path of an entry that is a whole file, such as RCLONE_CONFIG.
		if target.Entries[name] = []byte(value); strings.HasSuffix(value, filepath.Join(t.Secrets, name)) {
			if target.Entries[name], err = os.ReadFile(value); err != nil {
				return target, err
			}
		}
	}
	if values.CA != nil {
		target.Entries[secrets.CAFile] = values.CA
	}
	if info, statErr := os.Stat(t.Secrets); statErr == nil && !info.IsDir() {
		target.File, err = os.ReadFile(t.Secrets)
	}
	return target, err
}

func unlessMissing(data []byte, err error) ([]byte, error) {
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}
