//go:build guest

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// Snapshots with the names of earlier years stand in for the passing of time.
func TestScheduledSnapshots(t *testing.T) {
	share, idle := create(t, kinds[0], "scheduled"), create(t, kinds[3], "idle")
	dataset := share.datasetName()
	of := func(year string) string { return "tarn-auto." + year + "-01-01T00:00:00Z" }
	write := func(text string) {
		if err := writeVolume(share.id, text); err != nil {
			t.Fatal(err)
		}
	}
	wantText := func(id, want string) {
		if got, err := readVolume(id); got != want {
			t.Errorf("%s holds %q, want %q: %v", id, got, want, err)
		}
	}
	snapshots := func(l *testVolume) string {
		out := realhost.Sh(t, "zfs", "list", "-H", "-t", "snapshot", "-s", "createtxg", "-o", "name,defer_destroy", l.datasetName())
		return strings.Join(strings.Fields(strings.ReplaceAll(out, l.datasetName()+"@", "")), " ")
	}
	for _, year := range []string{"2001", "2002", "2003", "2004"} {
		write(year)
		realhost.Sh(t, "zfs", "snapshot", dataset+"@"+of(year))
	}
	write("now")
	realhost.Sh(t, "zfs", "snapshot", dataset+"@foreign", idle.datasetName()+"@"+of("2001"))
	realhost.Sh(t, "zfs", "snapshot", idle.datasetName()+"@"+of("2002"))
	share.mountAsAtBoot()
	expired := filepath.Join(share.zfsProperty("mountpoint"), ".zfs/snapshot", of("2002"))
	realhost.Sh(t, "ls", expired+"/.") // mounts it
	realhost.Sh(t, "grep", " "+expired+" ", "/proc/self/mountinfo")

	manifests := tarn(t, "clone", share.id, of("2001"), "--as", "shop/old", "--storage-class", "tarn-nfs")
	handle := regexp.MustCompile(`(?s)volumeHandle: (\S+).*volumeName: clone-`).FindStringSubmatch(manifests)
	if handle == nil {
		t.Fatalf("the manifests are\n%s", manifests)
	}
	clone := newTestVolume(t, kinds[0], "scheduled-clone", handle[1], nil)

	wantPrinted(t, "yearly=2", "protect", share.id, "--snapshots", "Yearly: 2", "--yes")
	wantPrinted(t, `"snapshots": "yearly=1"`, "protect", idle.id, "--snapshots", "yearly=1", "--yes", "-o", "json")
	want := regexp.MustCompile("^" + of("2001") + " on " + of("2004") + ` off foreign off tarn-auto\S+ off, ` + of("2002") + " off$")
	poll.Retry(t, "a pass", func() error {
		if got := snapshots(share) + ", " + snapshots(idle); !want.MatchString(got) {
			return fmt.Errorf("the snapshots are %s", got)
		}
		return nil
	})

	wantPrinted(t, `"kind": "scheduled"`, "rollback", share.id, of("2004"), "--destroy-newer", "--yes", "-o", "json")
	wantText(share.id, "2004")
	share.remove()
	wantText(clone.id, "2001")
	clone.remove()
	idle.remove()
	if left := realhost.Sh(t, "zfs", "list", "-H", "-r", "-t", "all", "-o", "name", filepath.Dir(dataset)); strings.Contains(left, "/scheduled") || strings.Contains(left, "tarn-auto") {
		t.Errorf("these datasets remain:\n%s", left)
	}
}
