package api

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
)

// Socket returns the path of the socket on which the configured controller accepts calls
// from commands. The path includes HostRoot, so use it before hostroot.Enter.
func Socket(c config.Config) (string, error) {
	if !c.HasPools() {
		return "", NoPoolsError(c)
	}
	path, err := SocketOnHost(c)
	return filepath.Join(c.HostRoot, path), err
}

// SocketOnHost returns the socket's path on the host. The file name is a hash of the
// instance name and its protocols. No two controllers on a host can share that combination.
func SocketOnHost(c config.Config) (string, error) {
	instance, err := c.InstanceLock()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Append(nil, instance.Name, slices.Compact(slices.Sorted(slices.Values(instance.Protocols)))))
	return filepath.Join(instance.Dir, fmt.Sprintf("admin-%x.sock", sum[:6])), nil
}

// SummarySocket returns the socket on which the daemon of an endpoint describes its configuration.
// The admin socket is unsuitable, because a node has none and its name depends on settings.
func SummarySocket(c config.Config) string {
	endpoint, _ := config.SocketPath(c.Endpoint) // the configuration is valid
	sum := sha256.Sum256([]byte(endpoint))
	return filepath.Join(c.RunDir, fmt.Sprintf("config-%x.sock", sum[:4]))
}

// NoPoolsError returns the error of a command that needs pools in a mode without them.
func NoPoolsError(c config.Config) error {
	return fault.New(fault.Invalid, "this command is not available in %s mode: run this command on the storage host", c.Mode)
}

// ReplicationSocket is like Socket, but refuses a configuration without replication.
func ReplicationSocket(c config.Config) (string, error) {
	if c.HasPools() && !c.Replicates() {
		return "", fault.New(fault.Precondition, "replication is off: list the pool under a second host in hosts")
	}
	return Socket(c)
}
