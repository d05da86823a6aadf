package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// movesUnderPods follows the manual from one storage host to two. It then moves the pool to the second host and back, while
// pods write records there.
func (c *cluster) movesUnderPods(ctx context.Context) error {
	return c.acts(ctx,
		act{"the list of hosts in the manual", c.writeHosts},
		c.script("the chart gets the list", upgradeHosts, ""),
		act{"both hosts run a controller", c.hasTwoControllers},
		act{"pods write records on the second node", c.startWriters},
		c.moveLive(nodeName, lateNode),
		act{"the pods continue", c.keepWriting},
		act{"claims of " + small + " are bound", c.claim},
		act{"pods write a file", c.write},
		c.moveLive(lateNode, nodeName),
		act{"the pods continue", c.keepWriting},
		c.script("the later pods are deleted, and their volumes detached", deleteLaterPods, ""),
		act{"every acknowledged record is there", c.lostNoRecord},
		act{"nothing was forbidden", c.checkPods},
	)
}

// upgradeHosts applies hosts.yaml. This cluster has no network for pods and no Services, so the router uses the second host's network.
const upgradeHosts = `helm upgrade tarn ./tarn-*.tgz --namespace tarn --reset-then-reuse-values --wait --timeout 15m --values hosts.yaml \
  --set router.hostNetwork=true,router.nodeNames=storage-2,router.keyServiceAddresses=192.0.2.11`

func (c *cluster) writeHosts(context.Context) (string, error) {
	page, err := os.ReadFile(movePage)
	if err != nil {
		return "", err
	}
	for _, block := range markdown.Parse(string(page)).Section("set-up-the-directory") {
		if block.Language == "yaml" {
			return "", os.WriteFile(c.userFile("hosts.yaml"), []byte(block.Text), 0o644)
		}
	}
	return "", errors.New("the page has no list of hosts")
}

// deleteLaterPods is a script that leaves only the writers.
const deleteLaterPods = `kubectl delete pods --selector '!writer'
until [ "$(kubectl get volumeattachments -o name | wc -l)" = "$(kubectl get pods -o name | wc -l)" ]; do sleep 2; done`

func (c *cluster) hasTwoControllers(ctx context.Context) (string, error) {
	for _, workload := range []string{"statefulset/tarn-controller", "daemonset/tarn-node"} {
		if _, err := c.kubectl(ctx, "-n", "tarn", "rollout", "status", workload); err != nil {
			return "", err
		}
	}
	hosts, err := c.kubectl(ctx, "-n", "tarn", "get", "pods", "tarn-controller-0", "tarn-controller-1", "-o", "jsonpath={.items[*].spec.nodeName}")
	if err == nil && (!strings.Contains(hosts, nodeName) || !strings.Contains(hosts, lateNode)) {
		err = fmt.Errorf("the controllers run on %s", hosts)
	}
	return hosts, err
}

// inController returns the start of a command that runs in the controller's pod on a host.
func inController(host string) string {
	return fmt.Sprintf("kubectl -n tarn exec $(kubectl -n tarn get pods --field-selector spec.nodeName=%s -o name | grep controller) -- /", host)
}

// moveLive returns a step that runs each command of the manual where the page says.
func (c *cluster) moveLive(from, to string) act {
	controller := inController(from)
	return c.sectionOf(movePage, "Move while pods run",
		// Both guests have the ID of their image, and one has booted before the pool existed.
		"zgenhostid", fmt.Sprintf("ssh %[1]s zgenhostid -f; ssh %[1]s blockdev --rereadpt /dev/disk/by-id/virtio-disk0; ssh %[1]s udevadm settle", to),
		"zpool import", "ssh "+to+" zpool import",
		"DISK", "virtio-disk0",
		"tarn check", controller+"tarn check | sed /^OK/d",
		"zpool", "ssh "+from+" zpool",
		"tarn", controller+"tarn")
}

// keepWriting waits for further records of each writer. No write may have failed.
func (c *cluster) keepWriting(ctx context.Context) (string, error) {
	var found []string
	for _, s := range stories {
		journal, err := c.journal(ctx, c.writersNode, s)
		if err != nil {
			return "", err
		}
		wanted := len(recordsWith("written", journal)) + enoughRecords
		if journal, err = c.awaitJournal(ctx, c.writersNode, s, "written", wanted); err != nil {
			return "", err
		}
		if failed := recordsWith("failed", journal); len(failed) > 0 {
			return "", fmt.Errorf("these writes over %s have failed: %q", s.protocol, failed)
		}
		found = append(found, fmt.Sprintf("%s: %d", s.protocol, wanted))
	}
	return strings.Join(found, ", "), nil
}

// lostNoRecord also expects that no writer has restarted, which would repeat the first record.
func (c *cluster) lostNoRecord(ctx context.Context) (string, error) {
	var found []string
	for _, s := range stories {
		journal, err := c.journal(ctx, c.writersNode, s)
		if err != nil {
			return "", err
		}
		file, err := c.recordFile(ctx, s)
		if err != nil {
			return "", err
		}
		if err := checkAcknowledged(file, journal); err != nil {
			return "", fmt.Errorf("%s: %w", s.protocol, err)
		}
		if starts := strings.Count(strings.Join(recordsWith("started", journal), "\n")+"\n", " "+c.writersNode+" 1\n"); starts != 1 {
			return "", fmt.Errorf("the writer over %s has started %d times", s.protocol, starts)
		}
		found = append(found, fmt.Sprintf("%s: %d", s.protocol, len(recordsWith("written", journal))))
	}
	return strings.Join(found, ", "), nil
}
