package keybundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// These formats report a file or a Secret.
const (
	restored  = "restored %s"
	unchanged = "%s is up to date"
	differs   = "%s differs from the saved one: if the saved one is right, copy and delete the present one"
)

// restoreFiles takes all paths from the configuration, and none from the bundle.
func (m Machine) restoreFiles(ctx context.Context, h machines.Secrets) error {
	err := m.mergeKMSFile(ctx, h.KMSKeys)
	if own, _ := m.cfg.Hosts.Find(m.cfg.HostName); own.Failover.IsSet() {
		err = errors.Join(err, m.createFile(m.pairKeyFile, h.PairKey))
	} else if h.PairKey != nil {
		m.printf("skipped the pair's key: this host has no failover in hosts")
	}
	for _, t := range h.Targets {
		err = errors.Join(err, m.restoreTargetFiles(t))
	}
	return err
}

func (m Machine) mergeKMSFile(ctx context.Context, keys []byte) error {
	if keys == nil {
		return nil
	}
	added, err := provider.Merge(ctx, m.cfg.KMSKeyFile, string(keys))
	if added {
		m.printf(restored, m.cfg.KMSKeyFile)
	} else if err == nil {
		m.printf(unchanged, m.cfg.KMSKeyFile)
	}
	return err
}

func (m Machine) restoreTargetFiles(saved machines.Target) error {
	i := slices.IndexFunc(m.cfg.Backup.Targets, func(t config.BackupTarget) bool { return t.Name == saved.Name })
	if i < 0 {
		return fmt.Errorf("the backup target %s is not configured: add it with the repository %s", saved.Name, saved.Repository)
	}
	t := m.cfg.Backup.Targets[i]
	// The secrets come first, because the place of the ID depends on their form.
	return errors.Join(m.restoreTargetSecrets(t, saved), m.restoreIDFile(t, saved.RepositoryID))
}

func (m Machine) restoreTargetSecrets(t config.BackupTarget, saved machines.Target) error {
	present, err := member.ReadTarget(t, secrets.Open(t.Secrets))
	switch {
	case err == nil && maps.EqualFunc(present.Entries, saved.Entries, bytes.Equal):
		m.printf(unchanged, t.Secrets)
		return nil
	case saved.File != nil:
		return m.createFile(t.Secrets, saved.File)
	}
	// An interrupted restore leaves some of the entries. Other credentials must not be mixed with the saved ones.
	for name, value := range present.Entries {
		if !bytes.Equal(value, saved.Entries[name]) {
			return fmt.Errorf(differs, t.Secrets)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(saved.Entries)) {
		if err := m.createFile(filepath.Join(t.Secrets, name), saved.Entries[name]); err != nil {
			return err
		}
	}
	return nil
}

// createFile fails if the file has another content. It does nothing if content is nil.
func (m Machine) createFile(path string, content []byte) error {
	if content == nil {
		return nil
	}
	outcome := unchanged
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Create(path, content, 0o600); err != nil {
			return fmt.Errorf("cannot create %s: %w", path, err)
		}
		outcome = restored
	}
	// Create also succeeds if another process was faster.
	if present, err := os.ReadFile(path); err != nil {
		return err
	} else if !bytes.Equal(bytes.TrimSpace(present), bytes.TrimSpace(content)) {
		return fmt.Errorf(differs, path)
	}
	m.printf(outcome, path)
	return nil
}
