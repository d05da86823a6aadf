package main

import (
	"context"
)

func (c *cluster) joinStep(title string) act { return c.shellStep("join.sh", title) }

// joinSection runs a section with the routers on the only node. No command gets a second attempt.
func (c *cluster) joinSection(page, title string) act {
	return c.sectionOf(page, title, "worker-1, worker-2", nodeName, "kubectl", "command kubectl")
}

// switchesToHosts takes a released installation to a list with a second host, while pods write records.
func (c *cluster) switchesToHosts(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		c.release(releasedVersion),
		act{"images of the sidecars and an NFS client", c.writeClientImage},
		act{"the second host boots", c.createOutsideHost},
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		c.joinStep("prepare the machines"),
		act{"a proxy for the routers' Service", c.startProxy},
		c.joinStep("install the released version"),
		act{"pods write records", func(ctx context.Context) (string, error) { return c.startWritersOn(ctx, nodeName) }},
		c.joinStep("record the volumes and pods"),
		c.release(firstVersion),
		c.sectionOf(upgradePage, "Upgrade a cluster"),
		act{"the pods continue", c.keepWriting},
		c.joinSection(migrationPage, "Set up"),
		c.joinStep("all machines have joined"),
		act{"the pods continue", c.keepWriting},
		act{"every acknowledged record is there", c.lostNoRecord},
		c.joinStep("no volume or pod has changed"),
	)
}

// leavesFirstHost migrates the pool. Only then do the connections of pods leave the node, which masquerades them.
func (c *cluster) leavesFirstHost(ctx context.Context) error {
	return c.acts(ctx,
		c.joinStep("the writers stop once"),
		act{"pods write records", func(ctx context.Context) (string, error) { return c.startWritersOn(ctx, nodeName) }},
		c.joinStep("migrate the pool"),
		act{"the pods continue", c.keepWriting},
		c.joinStep("a pod reads the file of another claim"),
		c.joinStep("the node loses its identity"),
		c.joinStep("isolate the pods"),
		c.joinStep("that pod cannot connect"),
		c.joinStep("the node has a new identity"),
		c.joinStep("a new pod writes"),
		act{"nothing was forbidden", c.checkPods},
	)
}

// recoversKeys loses all Secrets, and restores keys that are older than a removal.
func (c *cluster) recoversKeys(ctx context.Context) error {
	return c.acts(ctx,
		c.joinStep("a node joins by token"),
		c.joinStep("choose a passphrase"),
		c.joinSection(backupsPage, "Save the keys without the plugin"),
		c.joinSection(machinesPage, "Lock out a node"),
		c.joinStep("that node is locked out"),
		c.joinStep("the namespace is lost"),
		act{"the pods continue", c.keepWriting},
		c.joinStep("install the chart again"),
		c.joinSection(recoveryPage, "Restore the keys"),
		c.joinStep("all machines have joined"),
		c.joinStep("that node is locked out"),
		c.joinStep("a new pod writes"),
		act{"the pods continue", c.keepWriting},
		act{"every acknowledged record is there", c.lostNoRecord},
		c.joinStep("delete all volumes"),
		c.joinStep("removing a host names what stays open"),
	)
}

// installsWithHosts starts from empty machines, with the host inside and then outside the cluster.
func (c *cluster) installsWithHosts(ctx context.Context) error {
	return c.acts(ctx,
		c.joinStep("erase the installation"),
		c.joinSection(machinesPage, "Start with a host in the cluster"),
		c.joinStep("a new pod writes"),
		c.joinStep("delete all volumes"),
		c.joinStep("erase the installation"),
		c.joinSection(machinesPage, "Connect a host outside the cluster"),
		c.joinStep("a new pod writes"),
		act{"nothing was forbidden", c.checkPods},
	)
}

func (c *cluster) writeClientImage(ctx context.Context) (string, error) {
	return c.writeImagesWith(ctx, []image{
		{name: shell, program: c.program("busybox"), links: tools},
		c.clientImage(),
	})
}

func (c *cluster) startProxy(context.Context) (string, error) {
	return "", c.serveProxy("proxy", nodeName)
}

func (c *cluster) serveProxy(name, node string) error {
	return c.daemon(name, "hack/k8s/proxy", c.guest(node).Name, c.program("kubectl"), "--kubeconfig", c.kubeconfig("admin"))
}
