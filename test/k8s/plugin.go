package main

import "context"

func (c *cluster) pluginStep(title string) act { return c.shellStep("plugin.sh", title) }

// operatesOneHost uses the plugin with the single-host chart, before and after its upgrade.
func (c *cluster) operatesOneHost(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		c.release(releasedVersion),
		act{"images of the sidecars and restic", c.writeResticImage},
		act{"the second host boots", c.createOutsideHost},
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		c.pluginStep("prepare the machines"),
		act{"a proxy for the routers' Service", c.startProxy},
		act{"an S3 server and the chart's values", c.startS3},
		c.pluginStep("install the released version"),
		c.pluginStep("the plugin works with the released version"),
		c.pluginStep("a user without the right to exec"),
		c.release(firstVersion),
		c.sectionOf(upgradePage, "Upgrade a cluster"),
		c.pluginStep("one host shows its claims"),
		c.pluginStep("one host returns files and a claim"),
	)
}

// operatesTwoHosts adds a host outside the cluster, and runs each command through a router.
func (c *cluster) operatesTwoHosts(ctx context.Context) error {
	return c.acts(ctx,
		c.pluginStep("add the second host"),
		c.pluginStep("protect a claim on the second host"),
		c.pluginStep("the lists cover both hosts"),
		c.pluginStep("a deleted file returns from its backup"),
		c.pluginStep("a restore outlasts its connection"),
		c.pluginStep("a restore is canceled"),
		c.pluginStep("clone and roll back"),
		c.pluginStep("a pod reads the three claims"),
		c.pluginStep("the pages open without metrics"),
		c.pluginStep("keys and reports land on the laptop"),
		c.pluginStep("use the trash"),
		c.pluginStep("replace the data of a claim"),
		act{"the second host loses power", c.cutPower},
		c.pluginStep("its claim returns on the first host"),
		c.pluginStep("verify and forget backups"),
		act{"nothing was forbidden", c.checkPods},
	)
}
