package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// outOfService is the taint of "A node is lost" in docs/troubleshooting.md.
const outOfService = "node.kubernetes.io/out-of-service=nodeshutdown:NoExecute"

// nodeLoss is the state of the story of a dead node.
type nodeLoss struct {
	*cluster
	// pods has the IDs of the pods that have written to each protocol's volume, oldest first.
	pods map[string][]string
	// lost has the pods that the dead node still runs, by protocol.
	lost map[string]string
	// stages is the number of volumes that the node's kubelet had staged when the node died.
	stages int
}

// survivesDeadNode freezes the second node while pods write on it, follows the manual to move the pods, and then moves them
// back. Unlike a rebooted machine, a frozen one returns with its mounts, sessions and writing processes, so only Tarn can keep
// it from the volumes. The story changes no timeout: a shorter one would fail the old writes before the volumes return.
//
// The node dies twice. The first time, it returns before its volumes, and its kubelet skips the stage. The second time, the
// volumes are already published to it when it returns, and its kubelet restarts.
func (c *cluster) survivesDeadNode(ctx context.Context) error {
	l := &nodeLoss{cluster: c, pods: map[string][]string{}, lost: map[string]string{}}
	dies := []act{
		{"that node dies", l.freeze},
		{"it is marked as out of service", func(ctx context.Context) (string, error) {
			_, err := c.kubectl(ctx, "taint", "node", lateNode, outOfService)
			return "", err
		}},
		l.continueOn(nodeName),
	}
	returns := act{"the dead node returns and cannot write", l.thaw}
	getsVolumes := act{"its taint is removed, and the pods move back", l.movePodsBack}
	recovers := []act{
		l.continueOn(lateNode),
		{"the old pods end", l.awaitEndOfLostPods},
		{"the files have only the right records", l.hasRecords},
	}
	err := c.acts(ctx, slices.Concat(
		[]act{{"the writers start on the second node", c.startWriters}, l.continueOn(lateNode)},
		dies, []act{returns, getsVolumes, {"its kubelet continues", l.resumeKubelet}}, recovers,
		[]act{{"the kubelet has skipped the stage", l.hasSkippedStage}},
		dies, []act{getsVolumes, returns, {"its kubelet restarts", l.restartKubelet}}, recovers,
		[]act{
			{"the disks' filesystems are intact", l.checkFilesystems},
			{"the writers are deleted", c.deleteWriters},
			{"no mount, session or export is left", l.hasNoLeftovers},
		},
	)...)
	if err != nil {
		return errors.Join(err, c.signalMachine(lateNode, syscall.SIGCONT)) // a frozen machine cannot hand over its logs
	}
	return nil
}

// continueOn returns a step that waits until each writer's present pod has written on a node. None of its writes may fail.
func (l *nodeLoss) continueOn(node string) act {
	return act{"the pods write on " + node, func(ctx context.Context) (string, error) {
		var found []string
		for _, s := range stories {
			pod, journal, err := l.awaitPodOn(ctx, node, s)
			if err != nil {
				return "", err
			}
			if len(recordsWith("failed", journal)) > 0 {
				return "", fmt.Errorf("the new pod cannot write over %s:%s", s.protocol, tail(journal))
			}
			l.pods[s.protocol] = append(l.pods[s.protocol], pod)
			found = append(found, s.protocol+": pod "+pod)
		}
		return strings.Join(found, ", "), nil
	}}
}

// awaitPodOn returns a writer's present pod and its journal, once enough of its writes on a node have had a result.
func (l *nodeLoss) awaitPodOn(ctx context.Context, node string, s story) (pod, journal string, err error) {
	err = until(ctx, func(ctx context.Context) error {
		uid, err := l.kubectl(ctx, "get", "pod", s.protocol+"-writer-0", "-o", "jsonpath={.metadata.uid}")
		if err != nil {
			return err
		}
		pod, _, _ = strings.Cut(uid, "-")
		if journal, err = l.journalOf(ctx, node, s, pod); err != nil {
			return err
		}
		if len(recordsWith("written", journal))+len(recordsWith("failed", journal)) < enoughRecords {
			return fmt.Errorf("pod %s has written too little over %s on %s:%s", pod, s.protocol, node, tail(journal))
		}
		return nil
	})
	return pod, journal, err
}

func (l *nodeLoss) journalOf(ctx context.Context, node string, s story, pod string) (string, error) {
	journal, err := l.journal(ctx, node, s)
	return linesOfPod(journal, pod), err
}

func (l *nodeLoss) freeze(ctx context.Context) (_ string, err error) {
	for protocol, pods := range l.pods {
		l.lost[protocol] = pods[len(pods)-1]
	}
	if l.stages, err = l.countStages(ctx); err != nil {
		return "", err
	}
	// The kubelet returns later than the machine, because it would kill the writers before they can try.
	if err := l.signalKubelet(ctx, "STOP"); err != nil {
		return "", err
	}
	if err := l.markKernelLog(ctx, lateNode); err != nil {
		return "", err
	}
	if err := l.signalMachine(lateNode, syscall.SIGSTOP); err != nil {
		return "", err
	}
	return "", l.markNotReady(ctx, lateNode)
}

func (l *nodeLoss) signalKubelet(ctx context.Context, signal string) error {
	pid, err := l.on(ctx, lateNode, "cat", "/run/kubelet.pid")
	if err == nil {
		_, err = l.on(ctx, lateNode, "kill", "-s", signal, strings.TrimSpace(pid))
	}
	return err
}

// countStages returns how often the second node's kubelet has staged a volume.
func (l *nodeLoss) countStages(ctx context.Context) (int, error) {
	log, err := l.on(ctx, lateNode, "grep", "-F", "MountVolume.MountDevice succeeded", l.inGuest("logs/"+lateNode+"-kubelet.log"))
	return strings.Count(log, "\n"), err
}

// inGuest returns the path at which a node finds a file of the working directory.
func (l *nodeLoss) inGuest(name string) string { return "/mnt/" + base(l.dir) + "/" + name }

const kernelLogMark = "k8s: the test reads from here"

func (l *nodeLoss) markKernelLog(ctx context.Context, node string) error {
	const name = "kernel-log-mark"
	if err := os.WriteFile(filepath.Join(l.dir, name), []byte(kernelLogMark+"\n"), 0o644); err != nil {
		return err
	}
	_, err := l.on(ctx, node, "dd", "if="+l.inGuest(name), "of=/dev/kmsg", "status=none")
	return err
}

// kernelLogSinceMark keeps the refusals of the first loss from counting for the second.
func (l *nodeLoss) kernelLogSinceMark(ctx context.Context, node string) (string, error) {
	log, err := l.on(ctx, node, "dmesg")
	return log[max(0, strings.LastIndex(log, kernelLogMark)):], err
}

// thaw resumes the frozen node, and waits until each of its writers is refused.
func (l *nodeLoss) thaw(ctx context.Context) (string, error) {
	if err := l.markKernelLog(ctx, nodeName); err != nil {
		return "", err
	}
	if err := l.signalMachine(lateNode, syscall.SIGCONT); err != nil {
		return "", err
	}
	var found []string
	for _, s := range stories {
		refusal, err := l.awaitRefusal(ctx, s)
		if err != nil {
			return "", err
		}
		found = append(found, s.protocol+": "+refusal)
	}
	return strings.Join(found, ", "), nil
}

// awaitRefusal waits for the evidence that a writer on the returned node was refused, and describes it.
func (l *nodeLoss) awaitRefusal(ctx context.Context, s story) (refusal string, err error) {
	err = until(ctx, func(ctx context.Context) error {
		journal, err := l.journalOf(ctx, lateNode, s, l.lost[s.protocol])
		if err != nil {
			return err
		}
		nodeLog, err := l.kernelLogSinceMark(ctx, lateNode)
		if err != nil {
			return err
		}
		hostLog, err := l.kernelLogSinceMark(ctx, nodeName)
		if err != nil {
			return err
		}
		refusal, err = findRefusal(s.protocol, journal, nodeLog, hostLog)
		return err
	})
	return refusal, err
}

// movePodsBack returns once the volumes are published to the second node again. Its kubelet is still stopped, so that it
// cannot remove the old mounts first. The test therefore reports the node as ready in its place.
func (l *nodeLoss) movePodsBack(ctx context.Context) (string, error) {
	for _, args := range [][]string{
		{"cordon", nodeName},
		{"taint", "node", lateNode, outOfService + "-"},
		{"patch", "node", lateNode, "--subresource=status", "-p", `{"status": {"conditions": [{"type": "Ready", "status": "True", "reason": "KubeletReady"}]}}`},
		{"delete", "pods", "--selector", "writer", "--wait=false"},
	} {
		if _, err := l.kubectl(ctx, args...); err != nil {
			return "", err
		}
	}
	err := until(ctx, func(ctx context.Context) error {
		found, err := l.kubectl(ctx, "get", "volumeattachments", "-o", `jsonpath={range .items[*]}{.spec.nodeName} {.status.attached}{"\n"}{end}`)
		if err == nil && found != strings.Repeat(lateNode+" true\n", len(stories)) {
			err = fmt.Errorf("the volumes have these attachments:%s", tail(found))
		}
		return err
	})
	if err == nil {
		_, err = l.kubectl(ctx, "uncordon", nodeName)
	}
	return "", err
}

func (l *nodeLoss) resumeKubelet(ctx context.Context) (string, error) {
	return "", l.signalKubelet(ctx, "CONT")
}

// restartKubelet uses the pipe of hack/k8s/node.
func (l *nodeLoss) restartKubelet(ctx context.Context) (string, error) {
	const pipe = "/run/kubelet.start"
	if _, err := l.on(ctx, lateNode, "mkfifo", pipe); err != nil {
		return "", err
	}
	if err := l.signalKubelet(ctx, "KILL"); err != nil {
		return "", err
	}
	return l.on(ctx, lateNode, "dd", "if="+l.inGuest(lateNode+".kubeconfig"), "of="+pipe, "status=none")
}

// hasSkippedStage checks that the story has reached its case, in which only NodePublishVolume can replace the old mounts.
func (l *nodeLoss) hasSkippedStage(ctx context.Context) (string, error) {
	stages, err := l.countStages(ctx)
	if err == nil && stages != l.stages {
		err = fmt.Errorf("the kubelet has staged %d volumes since the node died", stages-l.stages)
	}
	return "", err
}

// awaitEndOfLostPods waits until the kubelet has removed the old pods' mounts, which it does only after their processes have ended.
func (l *nodeLoss) awaitEndOfLostPods(ctx context.Context) (string, error) {
	var mounts [][]string
	for _, pod := range l.lost {
		mounts = append(mounts, []string{"awk", `index($2, "/pods/` + pod + `-") { print $2 }`, "/proc/mounts"})
	}
	return "", until(ctx, func(ctx context.Context) error { return l.findsNothing(ctx, lateNode, mounts) })
}

func (l *nodeLoss) hasRecords(ctx context.Context) (string, error) {
	var found []string
	for _, s := range stories {
		var journals string
		for _, node := range []string{lateNode, nodeName} {
			journal, err := l.journal(ctx, node, s)
			if err != nil {
				return "", err
			}
			journals += journal[:strings.LastIndex(journal, "\n")+1]
		}
		file, err := l.recordFile(ctx, s)
		if err != nil {
			return "", err
		}
		if err := checkRecords(file, journals, l.pods[s.protocol]); err != nil {
			return "", fmt.Errorf("%s: %w", s.protocol, err)
		}
		found = append(found, fmt.Sprintf("%s: %d of %d pods", s.protocol, len(recordsWith("written", journals)), len(l.pods[s.protocol])))
	}
	return strings.Join(found, ", "), nil
}

// checkFilesystems stops the writers. An old journal could have damaged the metadata, and left the records readable.
func (l *nodeLoss) checkFilesystems(ctx context.Context) (string, error) {
	if _, err := l.kubectl(ctx, "scale", "--replicas", "0", "statefulsets", "--all"); err != nil {
		return "", err
	}
	if err := l.gone(ctx, "volumeattachments"); err != nil {
		return "", err
	}
	for _, s := range stories {
		if s.protocol == "nfs" {
			continue
		}
		name, err := l.kubectl(ctx, "get", "pvc", "data-"+s.protocol+"-writer-0", "-o", "jsonpath={.spec.volumeName}")
		if err != nil {
			return "", err
		}
		if _, err := l.onNode(ctx, "e2fsck", "-f", "-n", "/dev/zvol/tank/csi/"+name); err != nil {
			return "", err
		}
	}
	return "", nil
}

func (l *nodeLoss) hasNoLeftovers(ctx context.Context) (string, error) {
	return "", until(ctx, func(ctx context.Context) error {
		return errors.Join(l.findsNothing(ctx, lateNode, nodeLeftovers), l.findsNothing(ctx, nodeName, slices.Concat(hostLeftovers, nodeLeftovers)))
	})
}
