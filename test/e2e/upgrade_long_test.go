//go:build guest && long

package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func hasOpen(pid int, path string) bool {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	return slices.ContainsFunc(descriptors, func(fd string) bool {
		target, err := filepath.EvalSymlinks(fd)
		return err == nil && target == path
	})
}

// Version 0.4.0 checks the link, waits for the configfs lock, and then lets the kernel follow the link.
func TestAnUpgradeReportsATargetOnTheWrongZvol(t *testing.T) {
	current := host.Daemon.Binary
	upgrade := func() { withoutDaemon(t, func() { host.Daemon.Binary = current }) }
	withoutDaemon(t, func() { host.Daemon.Binary = must[string](t, "find 0.4.0")(filepath.Abs("../../bin/tarn-0.4.0")) })
	defer func() {
		if host.Daemon.Binary != current {
			upgrade()
		}
	}()
	other, v := create(t, kinds[3], "bystander").temporary(), create(t, kinds[3], "misled").temporary()
	link, otherLink := realhost.Device(t, v.datasetName()), realhost.Device(t, other.datasetName())
	right := must[string](t, "resolve")(filepath.EvalSymlinks(link))

	release := must[func()](t, "lock")(configfs.NewLock(filepath.Join(lock.HostDir, configfs.LockName)).Acquire(deadline(t)))
	published := make(chan error, 1)
	go func() {
		_, err := v.tryPublish(v.node, false)
		published <- err
	}()
	poll.Until(t, "0.4.0 has checked the link", func() bool { return hasOpen(host.Daemon.PID(), right) })
	realhost.Sh(t, "ln", "-sfr", otherLink, link)
	release()
	wantFailure(t, <-published, "does not use the volume's device")

	upgrade()
	conditions := inventory(t)[v.id].Conditions
	if len(conditions) != 1 || conditions[0].Reason != report.WrongDisk || !strings.Contains(conditions[0].Message, other.datasetName()) {
		t.Fatalf("the conditions are %+v", conditions)
	}
	poll.Retry(t, "the problem", func() error {
		out, err := host.Daemon.Command(deadline(t), "status", "-o", "wide")
		if text := fmt.Sprint(out, err); !strings.Contains(text, "serves the zvol "+other.datasetName()) {
			return errors.New(text)
		}
		return nil
	})
	v.unpublish()
	v.publish()
	other.publish()
	for id, e := range inventory(t) {
		if len(e.Conditions) > 0 {
			t.Errorf("%s has %+v after the remedy", id, e.Conditions)
		}
	}
}
