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
	only := flag.String("only", "", "one part: manifests, which needs no node, or claims")
	programs := flag.String("programs", "", "folder with Kubernetes' programs: hack/k8s/binaries")
	built := flag.String("built", "", "folder with this project's programs; work in progress and logs are put there too")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithTimeout(ctx, limit)
	err := show(ctx, *programs, *built, *only)
	cancel()
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "k8s: failed:", err)
		os.Exit(1)
	}
}

// show runs the selected parts of the test. It keeps the logs on failure.
func show(ctx context.Context, programs, built, only string) (err error) {
	c := &cluster{programs: programs, built: built, dir: filepath.Join(built, "run"), start: time.Now()}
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
	if only != "claims" {
		if err := c.encryptsSecrets(ctx); err != nil {
			return err
		}
		if err := c.step(ctx, "no manifest replaces the KMS keys", c.keepsKMSKeys); err != nil {
			return err
		}
		if err := c.takesManifests(ctx); err != nil {
			return err
		}
	}
	if only == "manifests" {
		return nil
	}
	return c.servesClaims(ctx)
}
