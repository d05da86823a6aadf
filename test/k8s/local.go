package main

import "context"

// localValues make each database depend on its fsGroup, and shorten the attacher's pause after a refusal.
const localValues = "--set-string commonParameters.mode=0770 --set csiDriver.fsGroupPolicy=File,snapshots=false,sidecarArgs.attacher=--retry-interval-max=20s"

func (c *cluster) localStep(title string) act { return c.shellStep("local.sh", title) }

// movesLocalVolumes moves two databases and a raw block writer from the storage host to a second machine and back.
func (c *cluster) movesLocalVolumes(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"images of the sidecars", c.writeImages},
		c.release(firstVersion),
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		c.sectionOf(manual, "In a cluster", "--create-namespace", "--create-namespace "+localValues),
		c.localStep("the writers start on the storage host"),
		act{"a second node joins", c.joinLate},
		c.localStep("they move to the second node"),
		c.localStep("they return to the storage host"),
		c.localStep("a disk grows while its pod is stopped"),
		c.localStep("both services restart under them"),
		c.localStep("the volumes are healthy"),
	)
}

// survivesFrozenKubelet makes Kubernetes give up pods that still write. Only Tarn then keeps their successors from the volumes.
func (c *cluster) survivesFrozenKubelet(ctx context.Context) error {
	return c.acts(ctx,
		c.localStep("the kubelet of the storage host freezes"),
		c.localStep("no second writer starts"),
		c.localStep("the databases are killed"),
		c.localStep("the raw writer is unpublished by force"),
		c.localStep("the second writers have every record"),
		c.localStep("the kubelet thaws and cleans up"),
		c.localStep("the claims are deleted"),
		act{"nothing was forbidden", c.checkPods},
	)
}
