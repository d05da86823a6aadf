package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

// These are the calls of `tarn machines`. ListMachines uses SummarySocket, and the others use HolderSocket.
const (
	ListMachines  admin.Method[admin.None, admin.None, []authority.Row]         = "machines/list"
	InviteMachine admin.Method[authority.Guest, admin.None, string]             = "machines/invite"
	RemoveMachine admin.Method[authority.Target, admin.None, authority.Outcome] = "machines/remove"
	AllowMachine  admin.Method[string, admin.None, admin.None]                  = "machines/allow"
	ReplaceCA     admin.Method[admin.None, admin.None, admin.None]              = "machines/replace-ca"
)

// HandleMachines registers the calls of `tarn machines` for HolderSocket.
func HandleMachines(commands *admin.Server, holder *authority.Service) {
	onHolder(commands, holder, InviteMachine, holder.Invite)
	onHolder(commands, holder, RemoveMachine, holder.Remove)
	onHolder(commands, holder, AllowMachine, func(ctx context.Context, name string) (admin.None, error) {
		return admin.None{}, holder.Allow(ctx, name)
	})
	onHolder(commands, holder, ReplaceCA, func(ctx context.Context, none admin.None) (admin.None, error) { return none, holder.ReplaceCA(ctx) })
}

func onHolder[Request, Result any](commands *admin.Server, holder *authority.Service, m admin.Method[Request, admin.None, Result], handler func(context.Context, Request) (Result, error)) {
	m.Answer(commands, func(ctx context.Context, r Request) (none Result, _ error) {
		if holder == nil {
			return none, authority.ErrNotHolder
		}
		return handler(ctx, r)
	})
}
