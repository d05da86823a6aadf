// Command k8s tests Tarn in a real Kubernetes cluster. It applies all manifests with strict
// validation, then installs Tarn on VM nodes and tests NFS and iSCSI claims on real ZFS. It
// prints one line per step and stops at the first failure. hack/k8s/run starts it as root in
// private namespaces. It can also run Kubernetes' External Storage suite in such a cluster.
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

	"github.com/tarn-csi/tarn/test/k8s/specs"
)

// The timeouts of a whole run allow for a loaded, emulated CPU.
const limit, suiteLimit = 3 * time.Hour, 24 * time.Hour

func main() {
	only := flag.String("only", "", "one part: manifests, claims, dead-node, node-loss, nvme, move, local, router, join, defaults, upgrade, backup, rebind, plugin, import or manual; or e2e or e2e-counts for Kubernetes' own suite")
	programs := flag.String("programs", "", "folder with Kubernetes' programs: hack/k8s/binaries")
	built := flag.String("built", "", "folder with this project's programs; work in progress and logs are put there too")
	backupTools := flag.String("backup-tools", "", "backup, rebind, plugin and manual: folder with restic and rclone: hack/backup-tools")
	postgres := flag.String("postgres", "", "local: folder with PostgreSQL: hack/vm/postgres")
	pause := flag.Bool("pause", false, "keep the cluster after a failed step, and ask whether to repeat the step")
	var s suite
	flag.StringVar((*string)(&s.results), "results", "", "e2e: folder with the results of all runs")
	flag.StringVar(&s.revision, "revision", "", "e2e: Tarn's revision, which the results record")
	flag.StringVar(&s.focus, "focus", "", "e2e: run only specs whose protocol and name match this regular expression")
	flag.StringVar(&s.skip, "skip", "", "e2e: do not run specs that match this regular expression")
	flag.StringVar(&s.part, "part", "1/1", "e2e: run only this part of the specs, such as 3/10")
	flag.IntVar(&s.jobs, "jobs", 1, "e2e: how many specs run at once")
	flag.BoolVar(&s.local, "local", false, "e2e: give the classes local access")
	flag.Parse()
	s.built = *built
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := show(ctx, &cluster{programs: *programs, built: *built, backupTools: *backupTools, postgres: *postgres, dir: filepath.Join(*built, "run"), limit: limit, pause: *pause}, s, *only)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "k8s: failed:", err)
		os.Exit(1)
	}
}

// show runs the selected part of the test.
func show(ctx context.Context, c *cluster, s suite, only string) error {
	switch only {
	case "":
		return c.run(ctx, c.checksWithoutNodes, c.servesClaims)
	case "manifests":
		return c.run(ctx, c.checksWithoutNodes)
	case "claims":
		return c.run(ctx, c.servesClaims)
	case "dead-node":
		c.slowTime = true
		return c.run(ctx, c.startsTwoNodes, c.survivesDeadNode, func(ctx context.Context) error { return c.step(ctx, "no dataset is left", c.isEmpty) })
	case "node-loss":
		c.slowTime, c.keepsRoot, c.nodeGrace = true, true, "2m"
		return c.run(ctx, c.outlivesWorker)
	case "nvme":
		c.slowTime = true
		return c.run(ctx, c.startsTwoNodes, c.servesNVMe, c.claims)
	case "move":
		c.slowTime = true
		return c.run(ctx, c.startsTwoNodes, c.movesUnderPods, c.returnsOnStandby)
	case "local":
		c.slowTime, c.localAccess = true, true
		return c.run(ctx, c.movesLocalVolumes, c.survivesFrozenKubelet)
	case "router":
		c.slowTime = true
		return c.run(ctx, c.addsHost, c.servesTwoHosts)
	case "join":
		c.slowTime = true
		return c.run(ctx, c.switchesToHosts, c.leavesFirstHost, c.recoversKeys, c.installsWithHosts)
	case "defaults":
		c.slowTime = true
		return c.runSelected(ctx, os.Getenv("SCENARIOS"), c.installations())
	case "upgrade":
		c.slowTime, c.keepsRoot = true, true
		return c.runSelected(ctx, os.Getenv("SCENARIOS"), c.upgrades())
	case "backup":
		c.slowTime = true
		return c.run(ctx, c.restoresBackups)
	case "rebind":
		c.slowTime = true
		return c.run(ctx, c.losesNamespace, c.losesEtcd, c.losesPool)
	case "plugin":
		c.slowTime = true
		return c.run(ctx, c.operatesOneHost, c.operatesTwoHosts)
	case "import":
		c.slowTime = true
		return c.runImports(ctx, os.Getenv("SCENARIOS"))
	case "manual":
		c.slowTime, c.isStock = true, true
		return c.runManual(ctx, os.Getenv("SCENARIOS"))
	case "e2e":
		if s.jobs < 1 {
			return fmt.Errorf("the number of jobs is %d: set TARN_E2E_JOBS to 1 or more", s.jobs)
		}
		c.limit, c.slowTime = suiteLimit, true
		return s.resume(ctx, func(pending []specs.Spec) error {
			return c.run(ctx, func(ctx context.Context) error { return c.passesSuite(ctx, s, pending) })
		})
	case "e2e-counts":
		return s.count(ctx)
	}
	return fmt.Errorf("the part %q is unknown: use manifests, claims, dead-node, node-loss, nvme, move, local, router, join, defaults, upgrade, backup, rebind, plugin, import, manual, e2e or e2e-counts", only)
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
	fmt.Println("k8s: all steps passed")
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
