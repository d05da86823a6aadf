package main

import (
	"context"
	"errors"
	"slices"
	"syscall"
)

func (c *cluster) lossStep(title string) act {
	return c.shellStep("nodeloss.sh", title)
}

// outlivesWorker loses the worker in three ways. No step marks the Node, or touches a pod before the worker has returned.
func (c *cluster) outlivesWorker(ctx context.Context) error {
	// This cluster has no network for pods and no Services.
	const values = " --set router.hostNetwork=true,router.keyServiceAddresses=192.0.2.10 --set-string commonParameters.mode=0770 --set csiDriver.fsGroupPolicy=File,snapshots=false"
	signal := func(title string, s syscall.Signal) act {
		return act{title, func(context.Context) (string, error) { return "", c.signalMachine(lateNode, s) }}
	}
	survives := func(loss, repair act) []act {
		return []act{loss, c.lossStep("the databases move by themselves"), repair, c.lossStep("the worker gets them back")}
	}
	err := c.acts(ctx, slices.Concat(
		[]act{
			{"kube-scheduler", c.startScheduler},
			{"images of the sidecars", c.writeImages},
			c.release(firstVersion),
			{"root disks that outlast a reboot", c.copyRootDisk},
			{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
			c.lossStep("import the image"),
			c.sectionOf(machinesPage, "Start with a host in the cluster", "--create-namespace", "--create-namespace"+values),
			{"the worker joins", c.joinLate},
			c.lossStep("the databases start on the worker"),
		},
		survives(
			act{"the worker loses power", func(ctx context.Context) (string, error) {
				return "", errors.Join(c.killMachine(ctx, lateNode), c.end(ctx, lateNode))
			}},
			act{"it boots", func(ctx context.Context) (string, error) { return c.startNode(ctx, lateNode) }}),
		survives(signal("the worker freezes", syscall.SIGSTOP), signal("it thaws", syscall.SIGCONT)),
		survives(c.lossStep("cut the worker off"), c.lossStep("connect it again")),
		[]act{c.lossStep("the filesystem is intact"), {"nothing was forbidden", c.checkPods}},
	)...)
	if err != nil {
		return errors.Join(err, c.signalMachine(lateNode, syscall.SIGCONT)) // a frozen machine cannot hand over its logs
	}
	return nil
}
