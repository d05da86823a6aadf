package api

import (
	"context"
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
)

// These are the calls of `tarn keys save` and `tarn keys restore`. They use HolderSocket.
const (
	CollectSecrets admin.Method[admin.None, admin.None, Collection]      = "keys/collect"
	RestoreCA      admin.Method[json.RawMessage, admin.None, admin.None] = "keys/restore-ca"
	RecordSave     admin.Method[keysave.Save, admin.None, admin.None]    = "keys/record-save"
)

// Collection holds the CA with its roster, and the secrets of the hosts that have answered.
type Collection struct {
	Authority json.RawMessage             `json:"authority"`
	Hosts     map[string]machines.Secrets `json:"hosts"`
	// Missed has a line for each other host.
	Missed string `json:"missed,omitempty"`
}

// HandleBundles registers the calls for saved keys, for HolderSocket.
func HandleBundles(commands *admin.Server, holder *authority.Service) {
	onHolder(commands, holder, CollectSecrets, func(ctx context.Context, _ admin.None) (c Collection, err error) {
		if c.Hosts, err = holder.HostKeys(ctx); err != nil {
			c.Missed = err.Error()
		}
		c.Authority, err = holder.Export(ctx)
		return c, err
	})
	onHolder(commands, holder, RestoreCA, func(ctx context.Context, saved json.RawMessage) (admin.None, error) {
		return admin.None{}, holder.Restore(ctx, saved)
	})
	onHolder(commands, holder, RecordSave, func(ctx context.Context, save keysave.Save) (admin.None, error) {
		return admin.None{}, holder.Saves().Record(ctx, save)
	})
}
