package main

import (
	"context"
	"path/filepath"
)

// outsideHost has systemd and no kubelet. It takes the name and the address of the second node.
const outsideHost = lateNode

// addsHost follows the manual from one storage host to two, while pods write records.
func (c *cluster) addsHost(ctx context.Context) error {
	edits := []string{
		"{name: tank}", "{name: tank, labels: {media: ssd}}", "{name: vault,", "{name: vault, labels: {media: ssd},",
		"--create-namespace", "--create-namespace --set csiDriver.storageCapacity=true,metrics.enabled=true,router.replicas=2",
	}
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		c.release(firstVersion),
		act{"images of the sidecars", c.writeImages},
		act{"the second host boots", c.createOutsideHost},
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		c.routerStep("prepare the machines"),
		act{"snapshot-controller", c.startSnapshotController},
		act{"a proxy for the routers' Service", c.startProxy},
		c.routerStep("install the files"),
		c.sectionOf(machinesPage, "Start with a host in the cluster", edits...),
		act{"pods write records", func(ctx context.Context) (string, error) { return c.startWritersOn(ctx, nodeName) }},
		c.routerStep("record the volumes and pods"),
		c.routerStep("the node loses its key"),
		c.sectionOf(machinesPage, "Add a host", edits...),
		c.routerStep("the node gets its key from the router"),
		act{"the pods continue", c.keepWriting},
		act{"every acknowledged record is there", c.lostNoRecord},
		c.routerStep("no volume or pod has changed"),
		act{"the writers are deleted", c.deleteWriters},
	)
}

// servesTwoHosts uses the volumes of both hosts, and lets a router and a host fail.
func (c *cluster) servesTwoHosts(ctx context.Context) error {
	return c.acts(ctx,
		c.routerStep("claims of one class land on both hosts"),
		c.sectionOf(routerPage, "Choose pools"),
		c.routerStep("the capacity covers both hosts"),
		c.routerStep("a pod writes to both hosts"),
		c.routerStep("snapshots are restored on each host"),
		c.routerStep("claims grow on each host"),
		c.sectionOf(routerPage, "See all hosts", " -it ", " "),
		c.routerStep("the commands list both hosts"),
		c.routerStep("only the leader exports the hosts"),
		c.routerStep("the leader is killed during 50 creations"),
		c.routerStep("only the leader exports the hosts"),
		c.routerStep("each claim has exactly one volume"),
		act{"the second host loses power", c.cutPower},
		c.routerStep("claims bind on the remaining host"),
		act{"the second host boots again", c.bootOutsideHost},
		c.routerStep("its claims continue"),
		c.routerStep("each claim has exactly one volume"),
		c.routerStep("the routers were refused nothing"),
		c.routerStep("a cordoned pool gets no volume"),
		c.routerStep("the empty pool is retired"),
		c.routerStep("a volume gets the zone of its pool"),
	)
}

func (c *cluster) routerStep(title string) act { return c.shellStep("router.sh", title) }

func (c *cluster) createOutsideHost(ctx context.Context) (string, error) {
	root, err := c.guest(outsideHost).Cached(ctx, "systemd-root")
	if err != nil {
		return "", err
	}
	if _, err := c.output(ctx, "cp", "--sparse=always", root, c.path("outside-root.img")); err != nil {
		return "", err
	}
	return c.bootOutsideHost(ctx)
}

// bootOutsideHost does not wait for the boot.
func (c *cluster) bootOutsideHost(context.Context) (string, error) {
	return "", c.supervise(outsideHost, c.guest(outsideHost).Runner(context.Background(), "--net", c.dir+":2", "--net", "host",
		"--slow-time", "--cached", "--root", c.path("outside-root.img"), "--disk", c.path("outside-pool.img")+":32G",
		"--share", c.programs, "--share", filepath.Join(c.built, "release-"+firstVersion), "--", "sleep", "infinity"))
}

func (c *cluster) cutPower(ctx context.Context) (string, error) {
	return "", c.killMachine(ctx, outsideHost)
}
