package join

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keyFiles returns the files that give the host a master key, if there is one. It refuses to replace a key
// from which the passwords of published volumes are derived.
func (h Host) keyFiles(ctx context.Context, c config.Config, master chap.Key) ([]file, error) {
	if master == nil {
		return nil, nil
	}
	stored := file{c.MasterKeyFile, master.Hex() + "\n"}
	old, err := chap.ReadKey(c.MasterKeyFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return []file{stored}, nil
	case err != nil || bytes.Equal(old, master):
		return nil, err
	}
	if err := h.checkKeyUnused(ctx, c); err != nil {
		return nil, fmt.Errorf("cannot replace the master key: %w", err)
	}
	return []file{{c.MasterKeyFile + "." + old.Fingerprint(), old.Hex() + "\n"}, stored}, nil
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
