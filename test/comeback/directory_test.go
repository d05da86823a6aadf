//go:build guest && long

package comeback

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// With a directory, I/O would wait for an hour. The node gets no call and no newer publish context.
func TestTheHostsStatementFailsWaitingIO(t *testing.T) {
	for _, c := range []struct {
		name string
		story
	}{
		{"iSCSI", story{kind: iscsiExt4}},
		{"iSCSIWithTwoPaths", story{kind: iscsiBlock, twoPaths: true}},
		{"NVMe", story{kind: nvmeExt4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.directory = true
			s := newSite(t, c.protocol, c.settings)
			checkOtherVolume := s.useOtherVolume(c.kind)
			v := s.create("lost", c.kind)
			v.up(oldPod)
			must(t, v.write(v.target(oldPod), initial))
			w := c.cutOff(v)
			must(t, v.unpublish())
			v.onHost(func(root string) error { return v.write(root, newer) })
			want := v.stored()

			s.mend()
			mended := time.Now()
			w.wantFailure(failsWithin)
			t.Logf("the writer has failed %s after the link's return", time.Since(mended).Round(time.Second))
			must(t, v.stopPod(oldPod))
			must(t, v.unstage())
			v.wantStored(want, "during the unstage")

			v.up(newPod)
			must(t, v.check(v.target(newPod), newer))
			v.finishNewPod()
			checkOtherVolume()
		})
	}
}

// The publication continues, so neither refused logins nor restarts may fail the waiting I/O.
func TestAMissingExportFailsNoIO(t *testing.T) {
	for _, k := range []kind{iscsiExt4, nvmeExt4} {
		t.Run(k.protocol, func(t *testing.T) {
			// A periodic reconcile would restore the export too early.
			s := newSite(t, k.protocol, settings{directory: true, hostFlags: []string{"--reconcile-interval", "12h"}})
			v := s.create("kept", k)
			v.up(oldPod)
			must(t, v.write(v.target(oldPod), initial))
			mounts, w := v.mounts(), v.open(oldPod, "notrunc,fsync")
			// An ended publication would fail the writer within this time.
			wantWaiting := func(while string) {
				t.Helper()
				if w.endsWithin(failsWithin) {
					t.Fatalf("the writer has ended while %s: %v", while, w.err)
				}
			}

			exports := exportsOf(t, k)
			s.create("other", k).publish() // so that the port stays open
			s.cut()
			w.block(final)
			for _, path := range exports {
				if k.protocol == "iscsi" {
					must(t, os.WriteFile(path, []byte("0"), 0o600))
				} else {
					must(t, os.Remove(path))
				}
			}
			refused := watchRefusals(t)
			s.mend()
			poll.Until(t, "a refused login", func() bool { return refused.atLeast(1) })
			s.restart(s.node)
			wantWaiting("the export was missing")
			must(t, s.host.Stop(s.deadline()))
			wantWaiting("the host's daemon was down")

			s.start(s.host)
			w.wantSuccess()
			v.wantMounts(mounts)
			must(t, v.write(v.target(oldPod), final))
		})
	}
}

// exportsOf returns the switches of all iSCSI targets, or the links from ports to NVMe subsystems.
func exportsOf(t *testing.T, k kind) []string {
	t.Helper()
	pattern := map[string]string{"iscsi": "target/iscsi/iqn*/tpgt_*/enable", "nvme": "nvmet/ports/*/subsystems/*"}[k.protocol]
	paths, err := filepath.Glob("/sys/kernel/config/" + pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("cannot find an export: %v", err)
	}
	return paths
}
