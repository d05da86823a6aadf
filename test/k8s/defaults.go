package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// A scenario starts on machines without Tarn, and leaves them so.
type scenario struct {
	name string
	acts []act
}

// runSelected plays the scenarios with the given names in one cluster, or all if there are none.
func (c *cluster) runSelected(ctx context.Context, names string, all []scenario) error {
	var known []string
	for _, s := range all {
		known = append(known, s.name)
	}
	selected := strings.Fields(names)
	if i := slices.IndexFunc(selected, func(name string) bool { return !slices.Contains(known, name) }); i >= 0 {
		return fmt.Errorf("the scenario %q is unknown: set SCENARIOS to some of %s", selected[i], strings.Join(known, ", "))
	}
	list := []act{
		{"kube-scheduler", c.startScheduler},
		c.release(firstVersion),
		{"images of the sidecars, restic and an NFS client", func(ctx context.Context) (string, error) {
			return c.writeImagesWith(ctx, append(c.backupImages(), c.clientImage()))
		}},
		{"the second host boots", c.createOutsideHost},
	}
	if c.keepsRoot {
		list = append(list, act{"a root disk that outlasts a reboot", c.copyRootDisk})
	}
	list = append(list,
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		c.defaultsStep("prepare both machines"),
		act{"a proxy for the routers' Service", c.startProxy},
		act{"an S3 server", c.startS3},
	)
	for _, s := range all {
		if len(selected) == 0 || slices.Contains(selected, s.name) {
			list = slices.Concat(list, s.acts, []act{c.defaultsStep("end the scenario", s.name)})
		}
	}
	return c.run(ctx, func(ctx context.Context) error { return c.acts(ctx, list...) })
}

func (c *cluster) clientImage() image {
	return image{name: "localhost/nfs-read:1", program: filepath.Join(c.built, "nfs-read")}
}

func (c *cluster) defaultsStep(title string, args ...string) act {
	return c.shellStep("defaults.sh", title, args...)
}

// installations are the ways to install Tarn in a cluster, each with the fewest settings. test/install covers `tarn init`.
func (c *cluster) installations() []scenario {
	isSafe := func(host string) []act {
		return []act{
			c.defaultsStep("a deleted claim comes back"),
			c.defaultsStep("the parent is closed on", host),
			c.defaultsStep("a pod cannot reach NFS at", addresses[host]),
		}
	}
	return []scenario{
		{"Hosts", append([]act{c.joinSection(machinesPage, "Start with a host in the cluster")}, isSafe(nodeName)...)},
		{"Outside", append([]act{
			c.defaultsStep("install the package"),
			c.joinSection(machinesPage, "Connect a host outside the cluster"),
		}, isSafe(outsideHost)...)},
		{"SingleMachine", []act{
			c.defaultsStep("install on a single machine"),
			c.defaultsStep("a deleted claim comes back"),
			c.defaultsStep("the parent is closed on", nodeName),
		}},
		{"Kustomize", append([]act{c.defaultsStep("install with kustomize")}, isSafe(nodeName)...)},
		{"Pools", slices.Concat([]act{c.defaultsStep("install with pools")}, isSafe(nodeName), []act{
			c.defaultsStep("the claim of a pod skips the trash"),
			c.defaultsStep("fake an eBPF data plane"),
			c.defaultsStep("NFS is refused until the policy is stated"),
		})},
	}
}
