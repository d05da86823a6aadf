package join

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keyFiles returns the files that give the host a master key, and a line for the user. It refuses to
// replace a key from which the passwords of published volumes are derived.
func (h Host) keyFiles(ctx context.Context, c config.Config, master chap.Key) (_ []file, note string, _ error) {
	if master == nil {
		if c.NeedsCHAPKey() {
			note = "the input has no master key: iSCSI works only if " + c.MasterKeyFile + " is already the cluster's key\n"
		}
		return nil, note, nil
	}
	stored := file{c.MasterKeyFile, master.Hex() + "\n"}
	old, err := chap.ReadKey(c.MasterKeyFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return []file{stored}, "stored the master key in " + stored.path + "\n", nil
	case err != nil || bytes.Equal(old, master):
		return nil, "", err
	}
	if err := h.checkKeyUnused(ctx, c); err != nil {
		return nil, "", fmt.Errorf("cannot replace the master key: %w", err)
	}
	backup := file{c.MasterKeyFile + "." + old.Fingerprint(), old.Hex() + "\n"}
	return []file{backup, stored}, "replaced the master key, and kept the old key in " + backup.path + "\n", nil
}

func (h Host) checkKeyUnused(ctx context.Context, c config.Config) error {
	volumes, err := h.Volumes(ctx, c)
	if err != nil {
		return fmt.Errorf("%w: make the pool available as `tarn check` advises, or join the host that has the pool, and then rename %s here", err, c.MasterKeyFile)
	}
	for _, v := range volumes {
		derives := func(p config.Pool) bool { return p.CHAP == volume.CHAPDerived && strings.HasPrefix(v.ID, p.Name+"/") }
		if inUse(v) && volume.ProtocolNamed(v.Protocol).Credentials && slices.ContainsFunc(c.Pools, derives) {
			return fmt.Errorf("volume %s is in use with this host's key: stop the pods with iSCSI or NVMe volumes, or create the Secret from %s if this is the first host", v.ID, c.MasterKeyFile)
		}
	}
	return nil
}

// inUse reports whether a volume is published. The publications of a damaged volume are unknown.
func inUse(v report.Entry) bool { return len(v.PublishedTo) > 0 || v.Export == report.ExportUnknown }

// checkAuthority refuses a certificate that the nodes of a running directory would not trust.
func (h Host) checkAuthority(ctx context.Context, c config.Config, s Secrets) error {
	path := filepath.Join(c.Directory.CertDir, certs.CAFile)
	old, err := os.ReadFile(path)
	if !c.HasMovablePools() || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || s.verify(old) == nil {
		return err
	}
	volumes, err := h.Volumes(ctx, c)
	if i := slices.IndexFunc(volumes, inUse); i >= 0 {
		return fmt.Errorf("the certificate is from another CA than %s, and volume %s is in use: create the Secrets from the existing CA, or stop the pods", path, volumes[i].ID)
	}
	if err != nil {
		return fmt.Errorf("the certificate is from another CA than %s, and volumes may be in use: %w: create the Secrets from the existing CA, or remove that file if no node trusts it", path, err)
	}
	return nil
}
