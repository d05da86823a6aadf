package main

import (
	"context"
	_ "embed"
	"fmt"
	"strings"
	"syscall"
)

//go:embed objects/writer.yaml
var writerYAML string

// enoughRecords is how many writes must succeed or fail before the test continues.
const enoughRecords = 10

// startsTwoNodes prepares the cluster for survivesDeadNode, if that part runs alone.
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

// survivesDeadNode freezes the second node while pods write on it, and follows the manual to move the pods. Unlike a rebooted
// machine, a frozen one returns with its mounts, sessions and writing processes, so only Tarn can keep it from the volumes.
func (c *cluster) survivesDeadNode(ctx context.Context) error {
	return c.acts(ctx,
		act{"pods write records on the second node", c.startWriters},
		act{"that node dies", c.freezeLateNode},
		c.sectionOf(operationsPage, "Revoke a node's access", "tarn volumes\n", "", "tarn unpublish tank/pvc-1 worker-1\n", "", "worker-1", lateNode),
		act{"the pods continue on the storage host", func(ctx context.Context) (string, error) { return c.awaitRecords(ctx, nodeName, "written") }},
		act{"the dead node returns and cannot write", c.thawLateNode},
		act{"its kubelet removes the mounts and the session", c.resumeKubelet},
		act{"every acknowledged record is there", c.hasRecords},
		act{"the writers are deleted", c.deleteWriters},
	)
}

func (c *cluster) startWriters(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "cordon", nodeName); err != nil {
		return "", err
	}
	if err := c.each(ctx, "statefulset", "-writer", "jsonpath={.status.readyReplicas}=1", writerYAML); err != nil {
		return "", err
	}
	if _, err := c.kubectl(ctx, "uncordon", nodeName); err != nil {
		return "", err
	}
	return c.awaitRecords(ctx, lateNode, "written")
}

func (c *cluster) journal(ctx context.Context, node string, s story) (string, error) {
	return c.on(ctx, node, "cat", "/run/journal/"+s.protocol)
}

// awaitRecords waits until enough writes of each protocol have had a result on a node.
func (c *cluster) awaitRecords(ctx context.Context, node, result string) (string, error) {
	var found []string
	for _, s := range stories {
		count := 0
		err := until(ctx, func(ctx context.Context) error {
			journal, err := c.journal(ctx, node, s)
			if count = len(recordsWith(result, journal)); err == nil && count < enoughRecords {
				err = fmt.Errorf("%s has %d %s records over %s:%s", node, count, result, s.protocol, tail(journal))
			}
			return err
		})
		if err != nil {
			return "", err
		}
		found = append(found, fmt.Sprintf("%s: %d %s", s.protocol, count, result))
	}
	return strings.Join(found, ", "), nil
}

func (c *cluster) freezeLateNode(ctx context.Context) (string, error) {
	// After the return, a refused iSCSI write would wait for the manual's iscsiOutage of 30 minutes before it fails.
	session, err := c.on(ctx, lateNode, "find", "/sys/class/iscsi_session", "-mindepth", "1")
	if err != nil {
		return "", err
	}
	if _, err := c.asUser(ctx, fmt.Sprintf("ssh %s tee %q", lateNode, strings.TrimSpace(session)+"/recovery_tmo"), "30\n"); err != nil {
		return "", err
	}
	// The kubelet returns later than the machine, because it would kill the writers before they can try.
	if err := c.signalKubelet(ctx, "STOP"); err != nil {
		return "", err
	}
	if err := c.signalMachine(lateNode, syscall.SIGSTOP); err != nil {
		return "", err
	}
	// The controller-manager would set this status only after its long grace period.
	_, err = c.kubectl(ctx, "patch", "node", lateNode, "--subresource=status", "-p",
		`{"status": {"conditions": [{"type": "Ready", "status": "Unknown", "reason": "NodeStatusUnknown"}]}}`)
	return "", err
}

func (c *cluster) signalKubelet(ctx context.Context, signal string) error {
	pid, err := c.on(ctx, lateNode, "cat", "/run/kubelet.pid")
	if err == nil {
		_, err = c.on(ctx, lateNode, "kill", "-s", signal, strings.TrimSpace(pid))
	}
	return err
}

// thawLateNode waits until the writes fail. A timeout alone could fail them, so the target must also have refused a login.
func (c *cluster) thawLateNode(ctx context.Context) (string, error) {
	if err := c.signalMachine(lateNode, syscall.SIGCONT); err != nil {
		return "", err
	}
	found, err := c.awaitRecords(ctx, lateNode, "failed")
	if err != nil {
		return "", err
	}
	return found, until(ctx, func(ctx context.Context) error {
		log, err := c.onNode(ctx, "dmesg")
		if err == nil && !strings.Contains(log, lateNode+" is not authorized to access iSCSI target") {
			err = fmt.Errorf("the target has refused no login:%s", tail(log))
		}
		return err
	})
}

func (c *cluster) resumeKubelet(ctx context.Context) (string, error) {
	if err := c.signalKubelet(ctx, "CONT"); err != nil {
		return "", err
	}
	return "", until(ctx, func(ctx context.Context) error { return c.findsNothing(ctx, lateNode, nodeLeftovers) })
}

// hasRecords reads the files without the node's cache.
func (c *cluster) hasRecords(ctx context.Context) (string, error) {
	var found []string
	for _, s := range stories {
		var journals string
		for _, node := range []string{lateNode, nodeName} {
			journal, err := c.journal(ctx, node, s)
			if err != nil {
				return "", err
			}
			journals += journal
		}
		file, err := c.kubectl(ctx, "exec", s.protocol+"-writer-0", "--", "/dd", "if=/data/records", "iflag=direct", "bs=1M", "count=1")
		if err != nil {
			return "", err
		}
		if err := checkRecords(file, journals, lateNode, nodeName); err != nil {
			return "", fmt.Errorf("%s: %w", s.protocol, err)
		}
		found = append(found, fmt.Sprintf("%s: %d", s.protocol, len(recordsWith("written", journals))))
	}
	return strings.Join(found, ", "), nil
}

func (c *cluster) deleteWriters(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "delete", "statefulsets", "--all"); err != nil {
		return "", err
	}
	// Their volumes must be gone before Tarn is uninstalled.
	return "", until(ctx, func(ctx context.Context) error {
		claims, err := c.kubectl(ctx, "get", "pv", "-o", "jsonpath={.items[*].spec.claimRef.name}")
		if err == nil && strings.Contains(claims, "-writer-") {
			err = fmt.Errorf("these claims still have volumes: %s", claims)
		}
		return err
	})
}
