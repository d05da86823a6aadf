package daemon

import (
	"context"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/kube"
)

// The chart sets these variables in the pod that has the sidecars.
const (
	sidecarAccount  = "SIDECAR_ACCOUNT"
	sidecarTokenDir = "SIDECAR_TOKEN_DIR"
)

// openSidecarTokenDir returns nil if the sidecars have no account of their own. It must precede hostroot.Enter.
func openSidecarTokenDir() (*os.File, error) {
	if os.Getenv(sidecarAccount) == "" {
		return nil, nil
	}
	dir, err := os.Open(os.Getenv(sidecarTokenDir))
	if err != nil {
		return nil, fmt.Errorf("cannot open the directory of the sidecars' token: %w", err)
	}
	return dir, nil
}

// renewSidecarToken takes the result of openSidecarTokenDir, and closes it in the end.
func (d *daemon) renewSidecarToken(background context.Context, dir *os.File) {
	if dir == nil || d.cluster == nil {
		return
	}
	// Below the host's root, only the descriptor leads to the container's directory.
	token := kube.SidecarToken{API: d.cluster.client, Account: os.Getenv(sidecarAccount), Dir: fmt.Sprint("/proc/self/fd/", dir.Fd())}
	d.work.Go(func() error { token.Run(background, d.log); return dir.Close() })
}
