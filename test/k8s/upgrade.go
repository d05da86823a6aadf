package main

import (
	"context"
	"slices"
)

func (c *cluster) upgradeStep(title string, args ...string) act {
	return c.shellStep("upgrade.sh", title, args...)
}

// upgrades are the installations of the released version. Each gets this version while pods write, with its values unchanged.
func (c *cluster) upgrades() []scenario {
	writers := act{"pods write records", func(ctx context.Context) (string, error) { return c.startWritersOn(ctx, nodeName) }}
	underWriters := func(install act, upgrade ...act) []act {
		return slices.Concat([]act{c.upgradeStep("fetch the released version"), install, writers, c.upgradeStep("record the volumes and pods")}, upgrade, []act{
			c.upgradeStep("all pods have the new version"),
			{"the pods continue", c.keepWriting},
			{"every acknowledged record is there", c.lostNoRecord},
			c.upgradeStep("no volume or pod has changed"),
			c.upgradeStep("a new pod writes"),
		})
	}
	chart := c.sectionOf(upgradePage, "Upgrade a cluster")
	host := c.upgradeStep("upgrade the package")
	return []scenario{
		{"Readme", underWriters(c.upgradeStep("install the values of", readme), chart)},
		{"GettingStarted", underWriters(c.upgradeStep("install the values of", startPage), chart)},
		{"SingleMachine", underWriters(c.upgradeStep("install the values of", singlePage), chart)},
		{"Template", underWriters(c.upgradeStep("apply the template of the released version"), c.upgradeStep("apply the new template"))},
		{"Standby", underWriters(c.upgradeStep("install a host outside with a standby"), chart, host, c.upgradeStep("the standby gets a round"))},
		{"Kustomize", underWriters(c.upgradeStep("install the overlay appliance"),
			c.upgradeStep("the new package is refused"),
			c.upgradeStep("describe the host"),
			c.sectionOf(upgradePage, "From kustomize to Helm", "build/release", "released/build/release"),
			c.upgradeStep("finish the switch"),
			chart, host)},
		// This is the last scenario, because the reboot removes the network of the pods.
		{"WithoutDefaults", append(underWriters(c.upgradeStep("install without defaults"), chart),
			c.upgradeStep("stop the writers"),
			act{"the node reboots", func(ctx context.Context) (string, error) { return "", c.reboot(ctx) }},
			c.upgradeStep("fake an eBPF data plane"),
			c.upgradeStep("start the writers"),
			act{"the pods write again", func(ctx context.Context) (string, error) { return c.awaitRecords(ctx, nodeName, "written") }},
		)},
	}
}
