package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/tarn-csi/tarn/test/lab/vm"
)

// The test's own images. hack/k8s/containerd.toml also refers to the first.
const (
	pause = "localhost/pause:1"
	shell = "docker.io/library/busybox:1.37"
)

// tools lists the busybox commands that the test pods use.
var tools = []string{"awk", "cat", "dd", "df", "echo", "grep", "ls", "rm", "sh", "sleep", "sync", "tar", "tee", "test"}

// imageLine matches the image of a container.
var imageLine = regexp.MustCompile(`(?m)^ +image: (\S+)$`)

// writeImages writes a disk for each node, with the images that the node would pull.
func (c *cluster) writeImages(ctx context.Context) (string, error) {
	return c.writeImagesWith(ctx, []image{{name: shell, program: c.program("busybox"), links: tools}})
}

// writeImagesWith writes the disks with the sidecars' images, the images in list and those in archives.
func (c *cluster) writeImagesWith(ctx context.Context, list []image, archives ...string) (string, error) {
	text, err := c.kubectl(ctx, "kustomize", installed)
	if err != nil {
		return "", err
	}
	list = append(list, image{name: pause, program: c.program("busybox"), args: []string{"sleep", "2147483647"}})
	for _, match := range imageLine.FindAllStringSubmatch(text, -1) {
		switch program, _, _ := strings.Cut(base(match[1]), ":"); program {
		case "tarn": // the manual imports this image
		case "livenessprobe", "csi-node-driver-registrar":
			if !slices.ContainsFunc(list, func(i image) bool { return i.name == match[1] }) {
				list = append(list, image{name: match[1], program: filepath.Join(c.built, strings.TrimPrefix(program, "csi-node-driver-"))})
			}
		default:
			list = append(list, image{name: match[1], program: c.program(program)})
		}
	}
	if err := writeImages(c.path("images.tar"), list); err != nil {
		return "", err
	}
	args := []string{c.programs, c.path(nodeName + ".img"), c.path(lateNode + ".img"), c.path("images.tar")}
	_, err = c.output(ctx, "hack/k8s/image-disk", append(args, archives...)...)
	return fmt.Sprintf("%d images", len(list)+len(archives)), err
}

// startNode boots a guest with a kubelet, and waits until the node is ready.
func (c *cluster) startNode(ctx context.Context, name string) (string, error) {
	if err := c.writeKubeconfig(name, guestsServer, c.tokens[name]); err != nil {
		return "", err
	}
	id, address := "1", addresses[name]
	if name != nodeName {
		id = "2"
	}
	// For `kubectl exec`, the API server reaches the kubelet through a port that QEMU forwards.
	if _, err := c.output(ctx, "ip", "route", "replace", "local", address, "dev", "lo", "src", "127.0.0.1"); err != nil {
		return "", err
	}
	args := []string{"--net", c.dir + ":" + id, "--forward", address + ":10250", "--memory", "3072",
		"--cached", "--shared-disk", c.path("pool.img") + ":32G", "--disk", c.path(name + ".img"), "--share", c.programs, "--share", c.dir, "--",
		"hack/k8s/node", name, address, "/mnt/" + base(c.programs), "/mnt/" + base(c.dir)}
	if c.localAccess {
		// Tarn finds the pod of a process by its cgroup, so restore this default of the kubelet.
		args = append(args, "--cgroups-per-qos=true")
	}
	if c.postgres != "" {
		args = append([]string{"--share", c.postgres}, args...)
	}
	if c.isStock {
		args = append([]string{"--no-services", "--env", "TARN_STOCK=1"}, args...)
	}
	if c.keepsRoot {
		args = append([]string{"--root", c.rootDisk(name)}, args...)
	}
	if c.slowTime {
		args = append([]string{"--slow-time"}, args...)
	}
	if err := c.supervise(name, c.guest(name).Runner(context.WithoutCancel(ctx), args...)); err != nil {
		return "", err
	}
	if err := c.wait(ctx, "condition=Ready", "node/"+name); err != nil {
		return "", err
	}
	const versions = "jsonpath={.status.nodeInfo.kubeletVersion}, {.status.nodeInfo.containerRuntimeVersion}, Linux {.status.nodeInfo.kernelVersion}"
	return c.kubectl(ctx, "get", "node", name, "-o", versions)
}

func (c *cluster) rootDisk(node string) string { return c.path(node + "-root.img") }

// copyRootDisk must precede the nodes' first boot with keepsRoot.
func (c *cluster) copyRootDisk(ctx context.Context) (string, error) {
	dir, err := c.output(ctx, "hack/vm/image")
	for _, node := range []string{nodeName, lateNode} {
		if err == nil {
			_, err = c.output(ctx, "cp", "--sparse=always", filepath.Join(strings.TrimSpace(dir), "root.ext4"), c.rootDisk(node))
		}
		if err == nil { // the image has no journal, so a power loss would corrupt it
			_, err = c.output(ctx, "tune2fs", "-j", c.rootDisk(node))
		}
	}
	return "", err
}

// reboot shuts the storage host down, and waits until its kubelet has reported another boot.
func (c *cluster) reboot(ctx context.Context) error {
	bootID := func() (string, error) {
		return c.kubectl(ctx, "get", "node", nodeName, "-o", "jsonpath={.status.nodeInfo.bootID}")
	}
	before, err := bootID()
	if err != nil {
		return err
	}
	c.expectExit(nodeName)
	if err := errors.Join(c.guest(nodeName).Stop(ctx), c.end(ctx, nodeName)); err != nil {
		return err
	}
	if _, err := c.startNode(ctx, nodeName); err != nil {
		return err
	}
	return until(ctx, func(context.Context) error {
		after, err := bootID()
		if err == nil && after == before {
			return errors.New("the node still reports its earlier boot")
		}
		return err
	})
}

// signalMachine sends a signal to a node's QEMU, which is a child of hack/vm/run. The other children serve the disks.
func (c *cluster) signalMachine(name string, signal syscall.Signal) error {
	runner := c.daemons[slices.IndexFunc(c.daemons, func(d daemon) bool { return d.name == name })].cmd.Process.Pid
	processes, err := os.ReadDir("/proc")
	if err != nil {
		return err
	}
	for _, process := range processes {
		pid, err := strconv.Atoi(process.Name())
		if err != nil {
			continue // a file of the kernel
		}
		// Another process may exit meanwhile.
		if status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)); err == nil && strings.HasPrefix(string(status), "Name:\tqemu") &&
			strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", runner)) {
			return syscall.Kill(pid, signal)
		}
	}
	return fmt.Errorf("the machine %s does not run", name)
}

// killMachine cuts the power of a guest.
func (c *cluster) killMachine(ctx context.Context, name string) error {
	c.expectExit(name)
	return c.guest(name).Kill(ctx)
}

// expectExit keeps the end of a daemon from failing the run.
func (c *cluster) expectExit(name string) {
	for _, d := range c.daemons {
		if d.name == name {
			d.stopping.Store(true)
		}
	}
}

// markNotReady sets the status that the controller-manager would set only after its long grace period.
func (c *cluster) markNotReady(ctx context.Context, name string) error {
	_, err := c.kubectl(ctx, "patch", "node", name, "--subresource=status", "-p",
		`{"status": {"conditions": [{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]}}`)
	return err
}

// onNode runs a command on the storage host and returns what it printed.
func (c *cluster) onNode(ctx context.Context, args ...string) (string, error) {
	return c.on(ctx, nodeName, args...)
}

// on runs a command on a node and returns what it printed.
func (c *cluster) on(ctx context.Context, node string, args ...string) (string, error) {
	return printed(c.guest(node).Command(ctx, args...))
}

func (c *cluster) guest(name string) vm.Guest {
	return vm.Guest{Name: "k8s-" + name, Lifetime: c.limit}
}
