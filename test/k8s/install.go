package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// installed is the kustomization that users edit. The guest provides its address and the
// dataset tank/csi.
const installed = deploy + "/install"

// servesClaims follows docs/install.md from top to bottom, and uses claims along the way.
func (c *cluster) servesClaims(ctx context.Context) error {
	err := c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"images of the sidecars", c.writeImages},
		c.release(firstVersion),
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		act{"the cluster has no snapshot CRDs", c.undefineSnapshots},
		c.section("In a cluster"),
		c.section("Add snapshots"),
		act{"the snapshot class exists", c.hasSnapshotClass},
		act{"snapshot-controller", c.startSnapshotController},
		c.shellStep("install.sh", "a class of the chart serves a pod"),
		act{"claims of " + small + " are bound", c.claim},
		act{"pods write a file", c.write},
		c.sectionOf(kmsPage, "In a cluster"),
		c.sectionOf(kmsPage, "Back up the Secret"),
		act{"the examples are at hand", c.copyExamples},
		c.sectionOf(encryptionPage, "Create an encrypted claim"),
		c.sectionOf(kmsPage, "Rotate the key"),
		c.sectionOf(kmsPage, "Back up the Secret"),
		act{"the volume's key is wrapped by the new key", c.rewrap},
		c.release(nextVersion),
		c.sectionOf(upgradePage, "Upgrade a cluster"),
		act{"the pods still write to their volumes", c.survivedUpgrade},
		act{"pods are deleted, volumes detached", c.deletePods},
		act{"a second node joins", c.joinLate},
		act{"pods on that node find the file", c.readOnLateNode},
		act{"pods are deleted, volumes detached", c.deletePods},
		c.movePool(nodeName, lateNode),
		act{"the encrypted volume is unlocked there", c.unlockedOn(lateNode)},
		act{"pods find the file on the moved pool", c.read},
		act{"pods are deleted, volumes detached", c.deletePods},
		c.movePool(lateNode, nodeName),
		act{"the encrypted volume is unlocked again", c.unlockedOn(nodeName)},
	)
	if err != nil {
		return err
	}
	if err := c.survivesDeadNode(ctx); err != nil {
		return err
	}
	err = c.acts(ctx,
		act{"the second node leaves", c.removeLateNode},
		act{"nothing was forbidden", c.checkPods},
		c.section("Uninstall from a cluster"),
		act{"the keys have survived", c.hasSavedKeys},
		act{"the namespace is deleted, the volume locked", c.loseKeys},
		act{"a failed backup keeps the saved keys", c.repeatBackup},
		act{"one file is edited", c.editKustomization},
		c.section("With kustomize"),
		act{"the controller refuses to create another key", c.refusesNewKey},
		c.section("Restore the keys"),
		c.sectionOf(kmsPage, "Restore the Secret"),
		act{"the restored key unlocks the volume", c.unlockedOn(nodeName)},
		act{"the encrypted claim is deleted", c.deleteEncryptedClaim},
	)
	if err != nil {
		return err
	}
	if err := c.claims(ctx); err != nil {
		return err
	}
	return c.acts(ctx,
		act{"nothing was forbidden", c.checkPods},
		act{"kubectl delete -k " + installed, c.uninstall},
		act{"the keys have survived", c.hasSavedKeys},
	)
}

// startsTwoNodes prepares the cluster for a part that runs alone.
func (c *cluster) startsTwoNodes(ctx context.Context) error {
	return c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		act{"images of the sidecars", c.writeImages},
		c.release(firstVersion),
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		c.section("In a cluster"),
		act{"a second node joins", c.joinLate},
	)
}

// movePool returns a step that follows the manual from one host to the other. sed takes the place of the user's editor.
func (c *cluster) movePool(from, to string) act {
	edit := fmt.Sprintf("sed -i -e s/%s/%s/ -e s/%s/%s/ tarn-values.yaml\n", from, to, addresses[from], addresses[to])
	return c.sectionOf(movePage, "Move with Helm", "helm upgrade", edit+"helm upgrade", nodeName, from, lateNode, to)
}

func (c *cluster) undefineSnapshots(ctx context.Context) (string, error) {
	_, err := c.kubectl(ctx, "delete", "-f", c.program("crd"))
	return "", err
}

func (c *cluster) hasSnapshotClass(ctx context.Context) (string, error) {
	return c.kubectl(ctx, "get", "volumesnapshotclass", "tarn", "-o", "jsonpath={.driver}")
}

// survivedUpgrade checks that Tarn's pods were replaced and that the mounts still work.
func (c *cluster) survivedUpgrade(ctx context.Context) (string, error) {
	images, err := c.kubectl(ctx, "-n", "tarn", "get", "pods", "-o", `jsonpath={.items[*].spec.containers[?(@.name=="tarn")].image}`)
	if err == nil && strings.Count(images, nextVersion) != 2 {
		err = fmt.Errorf("the pods run %s", images)
	}
	for _, s := range stories {
		_, failed := c.kubectl(ctx, "exec", s.protocol, "--", "/sh", "-ec", "cat /data/file > /data/copy; sync /data/copy")
		err = errors.Join(err, failed)
	}
	return images, err
}

// editKustomization sets the tag and enables snapshots and encryption in a copy of the manifests.
func (c *cluster) editKustomization(context.Context) (string, error) {
	if err := os.CopyFS(c.userFile(deploy), os.DirFS(deploy)); err != nil {
		return "", err
	}
	const file = installed + "/kustomization.yaml"
	text, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	edited := strings.NewReplacer(regexp.MustCompile(`newTag: [\w.-]+`).FindString(string(text)), "newTag: "+nextVersion, "- ../components/without-snapshots\n", "",
		"[../overlays/combined]", "[../overlays/encrypted]").Replace(string(text))
	return file, os.WriteFile(c.userFile(file), []byte(edited), 0o644)
}

// checkPods checks the sidecar logs for permission errors and counts container restarts. Under
// load, a sidecar may time out before Tarn first responds.
func (c *cluster) checkPods(ctx context.Context) (string, error) {
	log, err := c.podLogs(ctx)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(log) {
		if strings.Contains(line, "forbidden") {
			return "", fmt.Errorf("a sidecar was refused: %s", line)
		}
	}
	restarts, err := c.kubectl(ctx, "-n", "tarn", "get", "pods", "-o", "jsonpath={.items[*].status.containerStatuses[*].restartCount}")
	return fmt.Sprintf("%d lines of log; restarts: %s", strings.Count(log, "\n"), restarts), err
}

// podLogs returns the logs of all containers on the storage host.
func (c *cluster) podLogs(ctx context.Context) (string, error) { return c.podLogsOn(ctx, nodeName) }

func (c *cluster) podLogsOn(ctx context.Context, node string) (string, error) {
	return c.on(ctx, node, "find", "/var/log/pods", "-name", "*.log", "-exec", "cat", "{}", "+")
}

func (c *cluster) uninstall(ctx context.Context) (string, error) {
	_, err := c.kubectl(ctx, "delete", "--cascade=foreground", "-k", c.userFile(installed))
	return "", err
}
