package keybundle

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
)

// recordSave lets the daemon report the keys that a file lacks. A failure is only a warning, because the file is intact.
func (m Machine) recordSave(ctx context.Context, b Bundle, isAddition bool) {
	keys, err := b.keys()
	if err == nil {
		err = m.storeSave(ctx, keysave.NewSave(keys, b.Time, isAddition), b.Authority != nil)
	}
	if err != nil {
		m.printf("warning: cannot record which keys are saved, so Tarn cannot report their changes: %v", err)
	}
}

func (b Bundle) keys() (_ keysave.Keys, err error) {
	var master chap.Key
	if b.MasterKey != "" {
		master, err = chap.ParseKey(b.MasterKey)
	}
	keys := keysave.Of(master, b.Hosts)
	if err == nil && b.Authority != nil {
		err = authority.AddSavedCA(keys, b.Authority)
	}
	return keys, err
}

// storeSave does nothing on a machine that watches no keys: a router without a list of hosts, or a listed
// machine without the CA.
func (m Machine) storeSave(ctx context.Context, save keysave.Save, hasCA bool) error {
	switch {
	case len(m.cfg.Hosts) == 0 && m.cfg.HasPools():
		return keysave.File{StateDir: filepath.Join(m.cfg.HostRoot, m.cfg.StateDir)}.Record(save)
	case !hasCA || !m.holdsCA():
		return nil
	}
	_, err := api.CallHolder(ctx, m.cfg, api.RecordSave, save)
	if !errors.Is(err, admin.ErrNotRunning) || m.cfg.CASecret != "" {
		return err
	}
	holder, err := m.stoppedHolder()
	if err != nil {
		return err
	}
	return holder.Saves().Record(ctx, save)
}
