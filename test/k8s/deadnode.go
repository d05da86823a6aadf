package main

import (
	"context"
	"fmt"
	"strings"
	"syscall"
)

// survivesDeadNode freezes the second node while pods write on it, and follows the manual to move the pods. Unlike a rebooted
// machine, a frozen one returns with its mounts, sessions and writing processes, so only Tarn can keep it from the volumes.
func (c *cluster) survivesDeadNode(ctx context.Context) error {
	return c.acts(ctx,
		act{"pods write records on the second node", c.startWriters},
		act{"that node dies", c.freezeLateNode},
		act{"it is marked as out of service", c.taintLateNode},
		act{"the pods continue on the storage host", func(ctx context.Context) (string, error) { return c.awaitRecords(ctx, nodeName, "written") }},
		act{"the dead node returns and cannot write", c.thawLateNode},
		act{"its kubelet removes the mounts and the session", c.resumeKubelet},
		act{"every acknowledged record is there", c.hasRecords},
		act{"the writers are deleted", c.deleteWriters},
	)
}

// taintLateNode takes the step of "A node is lost" in docs/troubleshooting.md.
func (c *cluster) taintLateNode(ctx context.Context) (string, error) {
	return c.kubectl(ctx, "taint", "node", lateNode, "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute")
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
	return "", c.markNotReady(ctx, lateNode)
}

func (c *cluster) signalKubelet(ctx context.Context, signal string) error {
	pid, err := c.on(ctx, lateNode, "cat", "/run/kubelet.pid")
	if err == nil {
		_, err = c.on(ctx, lateNode, "kill", "-s", signal, strings.TrimSpace(pid))
	}
	return err
}

// thawLateNode resumes the frozen node, and waits until each writer is refused.
// A timeout alone could fail a write, so the iSCSI target must also have refused a login.
func (c *cluster) thawLateNode(ctx context.Context) (string, error) {
	if err := c.signalMachine(lateNode, syscall.SIGCONT); err != nil {
		return "", err
	}
	var found []string
	for _, s := range stories {
		refusal, err := c.awaitRefusal(ctx, s)
		if err != nil {
			return "", err
		}
		found = append(found, s.protocol+": "+refusal)
	}
	return strings.Join(found, ", "), until(ctx, func(ctx context.Context) error {
		log, err := c.onNode(ctx, "dmesg")
		if err == nil && !strings.Contains(log, lateNode+" is not authorized to access iSCSI target") {
			err = fmt.Errorf("the target has refused no login:%s", tail(log))
		}
		return err
	})
}

// awaitRefusal waits for the evidence that a writer on the returned node was refused, and describes it.
func (c *cluster) awaitRefusal(ctx context.Context, s story) (refusal string, err error) {
	err = until(ctx, func(ctx context.Context) error {
		journal, err := c.journal(ctx, lateNode, s)
		if err != nil {
			return err
		}
		kernelLog, err := c.on(ctx, lateNode, "dmesg")
		if err != nil {
			return err
		}
		refusal, err = findRefusal(s.protocol, journal, kernelLog)
		return err
	})
	return refusal, err
}

func (c *cluster) resumeKubelet(ctx context.Context) (string, error) {
	if err := c.signalKubelet(ctx, "CONT"); err != nil {
		return "", err
	}
	return "", until(ctx, func(ctx context.Context) error { return c.findsNothing(ctx, lateNode, nodeLeftovers) })
}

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
		file, err := c.recordFile(ctx, s)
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
