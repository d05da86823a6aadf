package kube

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
)

// accountDir is where a kubelet mounts a pod's service account.
const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// Account is a pod's service account. It keeps the account's directory open, so the files
// remain readable after a chroot. Rotated tokens are visible because the kubelet replaces
// the directory's contents, not the directory itself.
type Account struct {
	dir *os.Root
	// address is the host and port of the API server.
	address string
	// tokenFile and caFile are names in dir.
	tokenFile, caFile string
	// Namespace is the namespace of the pod.
	Namespace string
}

// OpenPodAccount opens the service account of the current pod. It returns nil outside a pod or if no
// token is mounted.
func OpenPodAccount() (*Account, error) {
	return OpenAccount(accountDir, os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
}

// OpenAccount opens the service account whose files are in dir. The host and port are the
// address of the API server. The result is nil if dir does not exist, or if host or port is
// empty.
func OpenAccount(dir, host, port string) (*Account, error) {
	if host == "" || port == "" {
		return nil, nil
	}
	root, err := os.OpenRoot(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the service account directory: %w", err)
	}
	a := &Account{dir: root, address: net.JoinHostPort(host, port), tokenFile: "token", caFile: "ca.crt"}
	if a.Namespace, err = a.read("namespace"); err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return a, nil
}

// Close closes the directory.
func (a *Account) Close() error { return a.dir.Close() }

// read returns the current contents of a file in the account's directory.
func (a *Account) read(name string) (string, error) {
	raw, err := a.dir.ReadFile(name)
	if err != nil {
		return "", fmt.Errorf("cannot read a service account file: %w", err)
	}
	return strings.TrimSpace(string(raw)), nil
}
