// Command k8s tests Tarn in a real Kubernetes cluster. It applies all manifests with strict
// validation, then installs Tarn on VM nodes and tests NFS and iSCSI claims on real ZFS. It
// prints one line per step and stops at the first failure. hack/k8s/run starts it as root in
// private namespaces.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

// limit is the timeout of the whole run. It allows for a loaded, emulated CPU.
const limit = 3 * time.Hour

func main() {
	only := flag.String("only", "", "one part: manifests, claims or dead-node")
	programs := flag.String("programs", "", "folder with Kubernetes' programs: hack/k8s/binaries")
	built := flag.String("built", "", "folder with this project's programs; work in progress and logs are put there too")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := show(ctx, &cluster{programs: *programs, built: *built, dir: filepath.Join(*built, "run"), limit: limit}, *only)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "k8s: failed:", err)
		os.Exit(1)
	}
}

// show runs the selected part of the test.
func show(ctx context.Context, c *cluster, only string) error {
	switch only {
	case "":
		return c.run(ctx, c.checksWithoutNodes, c.servesClaims)
	case "manifests":
		return c.run(ctx, c.checksWithoutNodes)
	case "claims":
		return c.run(ctx, c.servesClaims)
	case "dead-node":
		c.slowTime = true
		return c.run(ctx, c.startsTwoNodes, c.survivesDeadNode)
	}
	return fmt.Errorf("the part %q is unknown: use manifests, claims or dead-node", only)
}

// run starts the control plane and runs parts of the test. It keeps the logs on failure.
func (c *cluster) run(ctx context.Context, parts ...func(context.Context) error) (err error) {
	c.start = time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	// Remove the leftovers of an interrupted run.
	if err := os.RemoveAll(c.dir); err != nil {
		return err
	}
	parent := ctx // canceled only by the caller
	ctx, c.failed = context.WithCancelCause(ctx)
	defer func() {
		if err != nil && parent.Err() == nil {
			err = errors.Join(err, c.diagnose())
			fmt.Fprintln(os.Stderr, "k8s: logs:", c.logs())
		}
		c.stop()
		if err == nil {
			err = os.RemoveAll(c.dir)
		}
	}()
	if err := os.MkdirAll(c.logs(), 0o755); err != nil {
		return err
	}
	// Loopback is down in a new network namespace.
	if out, err := exec.CommandContext(ctx, "ip", "link", "set", "lo", "up").CombinedOutput(); err != nil {
		return fmt.Errorf("ip link set lo up: %w: %s", err, out)
	}
	if err := c.startControlPlane(ctx); err != nil {
		return err
	}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			return err
		}
	}
	return nil
}

// checksWithoutNodes tests the encryption of Secrets, and applies the manifests.
func (c *cluster) checksWithoutNodes(ctx context.Context) error {
	if err := c.encryptsSecrets(ctx); err != nil {
		return err
	}
	if err := c.step(ctx, "no manifest replaces the KMS keys", c.keepsKMSKeys); err != nil {
		return err
	}
	return c.takesManifests(ctx)
}
