package app

import (
	"context"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/config"
)

// AdminSocket returns the path of the socket on which the configured controller accepts calls
// from commands. The path includes HostRoot, so use it before EnterHostRoot.
func AdminSocket(c config.Config) (string, error) {
	if !c.HasPools() {
		return "", noPoolsError(c)
	}
	path, err := adminSocketOnHost(c)
	return filepath.Join(c.HostRoot, path), err
}

// adminSocketOnHost returns the socket's path on the host. The file name is a hash of the
// instance name and its protocols. No two controllers on a host can share that combination.
func adminSocketOnHost(c config.Config) (string, error) {
	instance, err := c.InstanceLock()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Append(nil, instance.Name, slices.Compact(slices.Sorted(slices.Values(instance.Protocols)))))
	return filepath.Join(instance.Dir, fmt.Sprintf("admin-%x.sock", sum[:6])), nil
}

// serveAdmin serves the controller's calls from commands until ctx ends.
func serveAdmin(ctx context.Context, c config.Config, commands *admin.Server, log logrus.FieldLogger) error {
	path, err := adminSocketOnHost(c)
	if err == nil {
		serveCommands(ctx, path, commands, log)
	}
	return err
}

// serveCommands serves calls on a socket until ctx ends. It retries if it cannot listen, because
// the previous daemon may still be listening on the socket during a restart.
func serveCommands(ctx context.Context, path string, commands *admin.Server, log logrus.FieldLogger) {
	var once op.LogOnce
	op.Every(ctx, time.Second, func() bool {
		l, err := listen(path)
		if err == nil {
			err = serveHTTP(ctx, l, commands.HTTP(ctx))
		}
		if once.IsNewError(path, err) {
			log.WithError(err).Warn("cannot serve administrative commands; retrying")
		}
		return ctx.Err() == nil
	})
}
