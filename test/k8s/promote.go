package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
)

// returnsOnStandby keeps a standby on the second host, loses the first host, and follows the steps that
// `tarn pool promote` prints. It needs the hosts and the writers of movesUnderPods.
func (c *cluster) returnsOnStandby(ctx context.Context) error {
	// copied holds the journals from before the last round, by protocol.
	copied := map[string]string{}
	err := c.acts(ctx,
		c.script("the second host gets its own pool", fmt.Sprintf("ssh %[1]s truncate -s 8G /run/standby.img; ssh %[1]s zpool create tank /run/standby.img", lateNode), ""),
		c.script("the chart gets the settings", "sed -i '/storage-2/s/name: tank/&, standbyEvery: 1h/' hosts.yaml\n"+upgradeHosts, ""),
		act{"both hosts run a controller", c.hasTwoControllers},
		act{"the writers' journals are saved", func(ctx context.Context) (_ string, err error) {
			for i := 0; i < len(stories) && err == nil; i++ {
				copied[stories[i].protocol], err = c.journal(ctx, lateNode, stories[i])
			}
			return "", err
		}},
		c.script("a round copies the volumes", inController(nodeName)+"tarn pool sync tank", "The standby"),
		act{"later claims are bound", func(ctx context.Context) (string, error) {
			return "", c.each(ctx, "pvc", "-late", bound, strings.Replace(claimYAML, "PROTOCOL", "PROTOCOL-late", 1))
		}},
		act{"the first host dies", func(context.Context) (string, error) { return "", c.signalMachine(nodeName, syscall.SIGSTOP) }},
		c.script("the promotion lists these claims", "kubectl cordon "+nodeName+"\n"+inController(lateNode)+"tarn pool promote tank --yes", "claim default/nfs-late is missing"),
		act{"the old mounts fail", func(ctx context.Context) (string, error) { return c.awaitRecords(ctx, lateNode, "failed") }},
		c.script("the pods restart by the printed steps", `attachments=$(kubectl get volumeattachments -o name)
kubectl scale --replicas 0 statefulsets --all
kubectl wait --for delete --timeout 20m $attachments
ssh `+lateNode+` find /run/journal -type f -delete
kubectl scale --replicas 1 statefulsets --all`, ""),
		act{"the pods write again", func(ctx context.Context) (string, error) { return c.awaitRecords(ctx, lateNode, "written") }},
		act{"the copied records are there", func(ctx context.Context) (string, error) { return "", c.hasCopiedRecords(ctx, copied) }},
	)
	return errors.Join(err, c.signalMachine(nodeName, syscall.SIGCONT)) // a frozen machine cannot be stopped
}

// script returns a step that runs commands as an administrator, and expects a text in their output.
func (c *cluster) script(title, commands, want string) act {
	return act{title, func(ctx context.Context) (string, error) {
		out, err := c.asUser(ctx, commands, "")
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("the output lacks %q:%s", want, tail(out))
		}
		return "", err
	}}
}

// hasCopiedRecords looks only at the records from before the restart, which repeats their numbers.
func (c *cluster) hasCopiedRecords(ctx context.Context, journals map[string]string) error {
	for _, s := range stories {
		file, err := c.recordFile(ctx, s)
		if err == nil {
			err = checkAcknowledged(file[:max(0, strings.LastIndex(file, lateNode+" 1\n"))], journals[s.protocol])
		}
		if err != nil {
			return fmt.Errorf("%s: %w", s.protocol, err)
		}
	}
	return nil
}
