package main

import (
	"context"
	"errors"
	"os"
)

func (c *cluster) caseStep(title string) act { return c.shellStep("cases.sh", title) }

// startsQuickly follows the README on two nodes. The worker is lost right afterwards, so that the rest needs only one guest.
func (c *cluster) startsQuickly(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"the cluster has no snapshot CRDs", c.undefineSnapshots},
		c.release(firstVersion),
		act{"the storage host joins", c.startEmptyHost},
		act{"the worker joins", c.startWorker},
		c.caseStep("prepare the checkout and the nodes"),
		act{"a proxy for the routers' Service", c.startProxy},
		act{"another on the worker", func(context.Context) (string, error) { return "", c.serveProxy("worker-proxy", workerNode) }},
		c.follow(readme, "Quick start"),
		c.follow(startPage, "Look at the first volume"),

		c.caseStep("a deployment uses the claim on the worker"),
		c.losePower(workerNode, "worker-proxy"),
		c.follow(troublePage, "A node is lost"),
		c.caseStep("delete the worker"),
	)
}

// protectsClaim finishes the recommended setup, and follows the cases in which no machine is lost.
func (c *cluster) protectsClaim(ctx context.Context) error {
	return c.acts(ctx,
		act{"an S3 server", c.startS3},
		c.follow(startPage, "Add a backup target"),
		c.caseStep("the host is ready for backups"),
		c.follow(startPage, "Make the first backup"),
		c.follow(startPage, "Save the keys"),
		c.follow(startPage, "Try a restore"),
		c.follow(snapshotsPage, "Get data back"),
		c.caseStep("delete the clone"),
		c.caseStep("a file is deleted"),
		c.follow(restorePage, "A file was deleted"),
		c.caseStep("a class has a wrong parameter"),
		c.follow(troublePage, "A claim stays Pending"),
		c.caseStep("delete that claim"),
	)
}

// survivesLosses loses the storage host with its pool, and then etcd. No pod writes the file again that each case reads.
func (c *cluster) survivesLosses(ctx context.Context) error {
	return c.acts(ctx,
		c.losePower(nodeName, "proxy"),
		act{"an empty storage host joins", c.replaceHost},
		c.caseStep("connect the new host"),
		act{"a proxy for the routers' Service", c.startProxy},
		c.caseStep("the host is ready for backups"),
		c.follow(restorePage, "The storage host is lost"),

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
