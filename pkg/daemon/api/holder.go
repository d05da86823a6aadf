package api

import (
	"context"
	"errors"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
)

// HolderSocket returns the socket for the calls that return keys or tokens, or change who is trusted. Sidecars
// mount the directory of SummarySocket, so this socket is beside the keys instead.
func HolderSocket(c config.Config) string {
	return filepath.Join(c.StateDir, "holder"+strings.TrimPrefix(filepath.Base(SummarySocket(c)), "config"))
}

// hasHolderSocket succeeds on the SummarySocket of a daemon that holds the CA.
const hasHolderSocket admin.Method[admin.None, admin.None, admin.None] = "machines/has-socket"

// HandleSharedCalls registers the part of a holder's calls that sidecars may reach. holder can be nil.
func HandleSharedCalls(commands *admin.Server, holder *authority.Service) {
	onHolder(commands, holder, ListMachines, func(ctx context.Context, _ admin.None) ([]authority.Row, error) { return holder.List(ctx) })
	onHolder(commands, holder, hasHolderSocket, func(_ context.Context, none admin.None) (admin.None, error) { return none, nil })
}

// CallHolder runs a call of `tarn machines` or `tarn keys` in the configured daemon. It never sends a secret to
// SummarySocket or takes one from there, because a sidecar can replace that socket.
func CallHolder[Request, Result any](ctx context.Context, c config.Config, m admin.Method[Request, admin.None, Result], request Request) (Result, error) {
	shared := filepath.Join(c.HostRoot, SummarySocket(c))
	if string(m) == string(ListMachines) {
		return m.Call(ctx, shared, request, nil)
	}
	result, err := m.Call(ctx, filepath.Join(c.HostRoot, HolderSocket(c)), request, nil)
	if !errors.Is(err, admin.ErrNotRunning) {
		return result, err
	}
	// A daemon lacks the socket if it holds no CA. Otherwise it is starting, or has another stateDir.
	if _, reason := hasHolderSocket.Call(ctx, shared, admin.None{}, nil); reason != nil && !errors.Is(reason, admin.ErrNotRunning) {
		return result, reason
	}
	return result, err
}
