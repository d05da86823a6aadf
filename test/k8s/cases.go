package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

func (c *cluster) caseStep(title string) act { return c.shellStep("cases.sh", title) }

// runManual plays the selected scenario, or all three. Each has its own cluster of machines without storage packages.
func (c *cluster) runManual(ctx context.Context, selected string) error {
	names := []string{"QuickStart", "GettingStarted", "SingleMachine"}
	if selected != "" && !slices.Contains(names, selected) {
		return fmt.Errorf("the scenario %q is unknown: set SCENARIOS to one of %s", selected, strings.Join(names, ", "))
	}
	if selected != "" {
		names = []string{selected}
	}
	for _, name := range names {
		fmt.Println("k8s: scenario", name)
		fresh := *c
		if err := fresh.runScenario(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) runScenario(ctx context.Context, name string) error {
	switch name {
	case "QuickStart":
		return c.run(ctx, c.startsQuickly, c.addsDisks)
	case "GettingStarted":
		return c.run(ctx, c.getsStarted, c.survivesLosses)
	}
	c.keepsRoot = true
	return c.run(ctx, c.servesSingleMachine)
}

// startsQuickly follows the README on two nodes.
func (c *cluster) startsQuickly(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"the cluster has no snapshot CRDs", c.undefineSnapshots},
		c.release(firstVersion),
		act{"the storage host joins", c.startEmptyHost},
		act{"the worker joins", c.startWorker},
		c.caseStep("prepare the checkout"),
		c.caseStep("connect both nodes"),
		act{"a proxy for the routers' Service", c.startProxy},
		act{"another on the worker", func(context.Context) (string, error) { return "", c.serveProxy("worker-proxy", workerNode) }},
		c.follow(readme, "Quick start"),
		c.caseStep("each pod of Tarn is ready"),
		c.caseStep("the worker has logged its missing protocol"),
		c.caseStep("each node uses ten volumes"),
		act{"the requests cover the footprint", c.measureFootprint},
		c.caseStep("delete the further volumes"),
	)
}

// addsDisks gives the worker iSCSI, and then breaks it in three ways.
func (c *cluster) addsDisks(ctx context.Context) error {
	return c.acts(ctx,
		c.caseStep("a disk on the worker names its packages"),
		c.caseStep("status names a node that has lost a protocol"),
		c.caseStep("status names a node without the image"),
		c.caseStep("a deployment uses the claim on the worker"),
		c.losePower(workerNode, "worker-proxy"),
		c.follow(troublePage, "A node is lost"),
		c.caseStep("status names the lost node"),
		act{"the pages show the real output", c.showsRealOutput},
	)
}

// servesSingleMachine follows its page on a machine that has only ZFS.
func (c *cluster) servesSingleMachine(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"the cluster has no snapshot CRDs", c.undefineSnapshots},
		c.release(firstVersion),
		act{"a root disk that outlasts a reboot", c.copyRootDisk},
		act{"the storage host joins", c.startEmptyHost},
		c.caseStep("prepare the checkout"),
		act{"an S3 server", c.startS3},
		c.follow(singlePage, "Prepare the machine"),
		c.follow(startPage, "Choose a password for the backups"),
		c.caseStep("set the clock"),
		c.follow(singlePage, "Install Tarn"),
		c.caseStep("each pod of Tarn is ready"),
		c.follow(startPage, "Write a file"),
		c.follow(startPage, "Try a restore"),
		c.follow(singlePage, "Write a file, and restore it"),
		c.caseStep("a local disk names its package"),
		c.follow(singlePage, "Drain and reboot"),
		c.caseStep("the disk has outlasted the reboot"),
		c.caseStep("each pod of Tarn is ready"),
		c.caseStep("the machine has neither NFS nor iSCSI"),
		c.caseStep("the machine uses twenty volumes"),
		act{"the requests cover the footprint", c.measureFootprint},
		act{"the pages show the real output", c.showsRealOutput},
	)
}

// getsStarted follows the recommended setup, and the cases in which no machine is lost.
func (c *cluster) getsStarted(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"the cluster has no snapshot CRDs", c.undefineSnapshots},
		c.release(firstVersion),
		act{"the storage host joins", c.startEmptyHost},
		c.caseStep("prepare the checkout"),
		c.caseStep("connect the pods"),
		act{"a proxy for the routers' Service", c.startProxy},
		act{"an S3 server", c.startS3},
		c.follow(startPage, "Prepare the machines"),
		c.follow(startPage, "Choose a password for the backups"),
		c.caseStep("set the clock"),
		c.follow(startPage, "Install Tarn"),
		c.caseStep("each pod of Tarn is ready"),
		c.follow(startPage, "Write a file"),
		c.follow(startPage, "Look at the volume"),
		c.follow(startPage, "Save the keys"),
		c.follow(startPage, "Try a restore"),
		c.follow(startPage, "Remove the copy"),
		c.caseStep("a deployment uses the claim"),
		c.follow(snapshotsPage, "Get data back"),
		c.caseStep("delete the clone"),
		c.caseStep("a file is deleted"),
		c.follow(restorePage, "A file was deleted"),
		c.caseStep("remove the fetched file"),
		c.fetchThroughAPod(),
		c.caseStep("the file is fetched and its copy is gone"),
		c.caseStep("a file is overwritten"),
		c.follow(restorePage, "Replace a claim's data"),
		c.caseStep("back up the replacement"),
		c.caseStep("a class has a wrong parameter"),
		c.follow(troublePage, "A claim stays Pending"),
		c.caseStep("delete that claim"),
	)
}

// fetchThroughAPod follows the steps for a file on a disk, which work for any claim. Of their two ways to the claim
// trial, it takes the backup, because "Get data back" makes the clone.
func (c *cluster) fetchThroughAPod() act {
	return c.sectionOf(restorePage, "A file on a disk",
		"kubectl tarn clone", "# kubectl tarn clone",
		" --at 2027-01-02T09:53:43Z", "",
		`volume="$(`, "kubectl delete pod reader\n"+`volume="$(`)
}

// survivesLosses loses the storage host with its pool, and then etcd. No pod writes the file again that each case reads.
func (c *cluster) survivesLosses(ctx context.Context) error {
	return c.acts(ctx,
		c.losePower(nodeName, "proxy"),
		act{"an empty storage host joins", c.replaceHost},
		c.caseStep("connect the new host"),
		act{"a proxy for the routers' Service", c.startProxy},
		c.caseStep("the host is ready for backups"),
		c.follow(recoveryPage, "The storage host is lost"),

		act{"the proxy stops", func(ctx context.Context) (string, error) { return "", c.end(ctx, "proxy") }},
		c.rebindStep("reset the node"),
		act{"a new cluster replaces the old one", c.rebuild},
		c.rebindStep("the node joins again"),
		c.caseStep("set the clock"),
		act{"a proxy for the routers' Service", c.startProxy},
		c.follow(recoveryPage, "The cluster is lost"),
		act{"the pages show the real output", c.showsRealOutput},
	)
}

func (c *cluster) startWorker(ctx context.Context) (string, error) {
	if err := os.Rename(c.path(lateNode+".img"), c.path(workerNode+".img")); err != nil {
		return "", err
	}
	return c.startNode(ctx, workerNode)
}

// replaceHost boots a machine that already has Tarn's image, because its pods start at once.
func (c *cluster) replaceHost(ctx context.Context) (string, error) {
	if err := errors.Join(os.Remove(c.path("pool.img")), os.Remove(c.path(nodeName+".img"))); err != nil {
		return "", err
	}
	if _, err := c.writeImagesWith(ctx, c.backupImages(), c.userFile("tarn-"+firstVersion+".oci.tar")); err != nil {
		return "", err
	}
	return c.startNode(ctx, nodeName)
}

// losePower returns a step that ends a node and its proxy.
func (c *cluster) losePower(node, proxy string) act {
	return act{node + " loses power", func(ctx context.Context) (string, error) {
		return "", errors.Join(c.end(ctx, proxy), c.killMachine(ctx, node), c.end(ctx, node), c.markNotReady(ctx, node))
	}}
}
