package main

import (
	"context"
	"path/filepath"
	"time"
)

// cluster holds the control plane's processes, files and credentials.
type cluster struct {
	programs, built string
	backupTools     string // directory with restic and rclone
	postgres        string // directory with PostgreSQL, which the nodes mount
	dir             string // working directory, removed after a successful run
	start           time.Time
	limit           time.Duration     // of the whole run
	slowTime        bool              // keeps the periodic work of a kubelet from taking most of an emulated CPU
	localAccess     bool              // keeps that value in the commands of the manual
	isStock         bool              // removes the storage packages from each node: see hack/k8s/stock
	keepsRoot       bool              // gives each node a root disk that outlasts a reboot
	nodeGrace       string            // replaces the hour for which a node may be silent
	pause           bool              // keeps the cluster after a failed step
	writersNode     string            // where the writers have started
	tokens          map[string]string // by user
	keyID           string            // of the newest key of the KMS provider
	manualOffset    int               // where the last executed section of the manual starts
	staleOutput     []string          // the places in the manual whose output differs from the real one
	daemons         []daemon
	failed          context.CancelCauseFunc // cancels the run when a daemon exits
}

// program returns the path of a Kubernetes binary.
func (c *cluster) program(name string) string { return filepath.Join(c.programs, name) }

// path returns the path of a file in the working directory.
func (c *cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c *cluster) logs() string { return filepath.Join(c.dir, "logs") }

// kubeconfig returns the path of a user's kubeconfig.
func (c *cluster) kubeconfig(user string) string { return c.path(user + ".kubeconfig") }
