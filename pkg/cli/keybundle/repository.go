package keybundle

import (
	"context"
	"net/http"
	"slices"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// idSecretSuffix names the Secret that the chart mounts together with that of a target. The ID needs a Secret of its own,
// because the user may already have created the other one, and Tarn may not change it.
const idSecretSuffix = "-repository"

// keptID is no error, because a user may have accepted the saved repository since the earlier restore.
const keptID = "warning: kept %s, which names another repository for the backup target %s: if the saved one is right, delete it, and repeat the command"

// restoreIDSecrets must precede the other Secrets, so that no controller can read a repository without its ID.
func (m Machine) restoreIDSecrets(ctx context.Context, hosts, controllers []machines.Secrets, names map[string]string) error {
	if m.leavesSecretsToRouters() {
		return nil // restoreSecret refuses any that are missing
	}
	for _, h := range hosts {
		for _, t := range h.Targets {
			name := names[targetItem(t)]
			if t.RepositoryID == "" || name == "" {
				continue
			}
			err := m.createSecret(ctx, name+idSecretSuffix, entries{secrets.IDEntry: []byte(t.RepositoryID + "\n")})
			exists := kube.StatusCode(err) == http.StatusConflict
			if err != nil && !exists {
				return err
			}
			if exists && usesAnotherID(controllers, t) {
				m.printf(keptID, "the Secret "+name+idSecretSuffix, t.Name)
			}
		}
	}
	return nil
}

func usesAnotherID(controllers []machines.Secrets, saved machines.Target) bool {
	return slices.ContainsFunc(controllers, func(h machines.Secrets) bool {
		return slices.ContainsFunc(h.Targets, func(t machines.Target) bool {
			return t.Name == saved.Name && t.RepositoryID != "" && t.RepositoryID != saved.RepositoryID
		})
	})
}

// restoreIDFile keeps the ID of an earlier restore, as restoreIDSecrets does.
func (m Machine) restoreIDFile(t config.BackupTarget, id string) error {
	switch present, err := secrets.Open(t.Secrets).RestoredID(); {
	case err != nil || id == "" || present == id:
		return err
	case present != "":
		m.printf(keptID, secrets.IDFile(t.Secrets), t.Name)
		return nil
	}
	return m.createFile(secrets.IDFile(t.Secrets), []byte(id+"\n"))
}
