package zfs

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maskingRunner hides wrapped keys in the command lines that are logged and shown. A log can outlive
// both the volume and a leaked key of its KMS.
type maskingRunner struct{ Runner }

func (r maskingRunner) Run(ctx context.Context, c run.Cmd) ([]byte, error) {
	return r.Runner.Run(ctx, maskWrappedKeys(c))
}

func (r maskingRunner) Pipe(ctx context.Context, from, to run.Cmd) ([]byte, error) {
	return r.Runner.Pipe(ctx, from, maskWrappedKeys(to))
}

func maskWrappedKeys(c run.Cmd) run.Cmd {
	for _, arg := range c.Args {
		if strings.HasPrefix(arg, volume.PropKey+"=") || strings.HasPrefix(arg, volume.PropKey+".") {
			c.SecretOptions = append(c.SecretOptions, arg)
		}
	}
	return c
}
