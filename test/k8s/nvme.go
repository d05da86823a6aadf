package main

import (
	"cmp"
	"context"
	"os"
)

// servesNVMe follows the manual to turn NVMe on, and then tests its claims beside those of the other protocols.
func (c *cluster) servesNVMe(ctx context.Context) error {
	stories = append(stories, story{"nvme", "tarn-nvme"})
	hostLeftovers = append(hostLeftovers, []string{"find", "/sys/kernel/config/nvmet", "-mindepth", "2", "-maxdepth", "2", "-name", "nqn.*"})
	nodeLeftovers = append(nodeLeftovers, []string{"find", "/sys/class/nvme", "-mindepth", "1"})
	values := ""
	if cmp.Or(os.Getenv("TARN_IMAGE"), "bookworm") == "bookworm" {
		values = "--set controllerConfig.nvmeAuthentication=none "
	}
	if err := c.acts(ctx, c.sectionOf(nvmePage, "Turn it on", "--wait", values+"--wait")); err != nil {
		return err
	}
	if err := c.survivesDeadNode(ctx); err != nil {
		return err
	}
	return c.acts(ctx,
		act{"the second node leaves", c.removeLateNode},
		c.section("Add snapshots"),
		act{"snapshot-controller", c.startSnapshotController},
		act{"claims of " + small + " are bound", c.claim},
		act{"pods write a file", c.write},
		act{"pods are deleted, volumes detached", c.deletePods},
	)
}
