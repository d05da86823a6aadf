//go:build guest && long

package iscsi

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

// impatient has settings that Tarn must override. Without a path, I/O would fail at once.
const impatient = `defaults {
 find_multipaths greedy
 user_friendly_names yes
 polling_interval 2
}
blacklist {
 devnode "^(vd|zd|loop|ram)"
}
overrides {
 no_path_retry fail
}
`

func TestGuestPathsOutlastEachLink(t *testing.T) {
	withMultipathd(t, "")
	d := newPathDisk(t)
	cutOnly(t, linkA)
	d.attach()
	d.underIO(func() {
		for _, link := range []string{linkB, linkA} {
			cutOnly(t)
			d.awaitMissing()
			cutOnly(t, link)
			if pause := d.awaitIO("the loss of " + link); pause > 20*time.Second {
				t.Errorf("I/O paused for %s", pause)
			}
			d.awaitMissing(link)
		}
		d.attach()
		realhost.Sh(t, "zfs", "set", fmt.Sprintf("volsize=%d", 2*size), d.zvol)
		d.check(d.node.Rescan(t.Context(), d.published))
		if got := strings.TrimSpace(realhost.Sh(t, "blockdev", "--getsize64", d.device)); got != fmt.Sprint(2*size) {
			t.Errorf("the map has %s bytes", got)
		}
		realhost.Sh(t, "zfs", "set", fmt.Sprintf("volsize=%d", 3*size), d.zvol) // the returning path is larger than the map
		cutOnly(t)
		d.awaitMissing()
		d.wantLargeRequests()
		d.awaitIO("the expansion")
	})
	cutOnly(t, linkA, linkB)
	reader := exec.Command("dd", "if="+d.device, "of=/dev/null", "iflag=direct", "count=1") // like udev
	d.check(reader.Start())
	d.detach()
	if reader.Wait() == nil {
		t.Error("a read without a path has succeeded")
	}
}

// The kubelet retries an expansion throughout an outage. The slow checks leave a returned path inactive for a while.
// In the default queue mode, an early resize would only rarely meet a request.
func TestGuestPathsGrowRightAfterAnOutage(t *testing.T) {
	withMultipathd(t, "defaults {\n polling_interval 25\n}\noverrides {\n features \"2 queue_mode bio\"\n}\n")
	d := newPathDisk(t)
	d.attach()
	d.underIO(func() {
		realhost.Sh(t, "zfs", "set", fmt.Sprintf("volsize=%d", 2*size), d.zvol)
		cutOnly(t, linkA, linkB)
		testpoll.Until(t, "two failed paths", func() bool {
			return strings.Count(realhost.Sh(t, "multipathd", "show", "paths", "raw", "format", "%t %T"), "failed faulty") == 2
		})
		cutOnly(t)
		testpoll.Within(3*time.Minute).Every(100*time.Millisecond).Retry(t, "the expansion", func() error { return d.node.Rescan(t.Context(), d.published) })
		d.awaitIO("the expansion")
	})
}

func TestGuestPathsWaitForTheOutage(t *testing.T) {
	const outage = 20 * time.Second
	withMultipathd(t, impatient)
	d, a := newPathDisk(t), guestAttacher(io.Discard)
	d.node, a.cfg.ReplacementTimeout = a, outage
	d.attach()
	f := d.open()
	cutOnly(t, linkA, linkB)
	defer time.AfterFunc(6*outage, func() { t.Error("the write still waits", a.Sever(t.Context(), d.published)) }).Stop()
	begin := time.Now()
	err := d.verifyOnce(f)
	if t.Logf("the write ended after %s: %v", time.Since(begin), err); err == nil || time.Since(begin) < outage {
		t.Errorf("want an error after %s", outage)
	}
}

func TestGuestPathsFollowTheirPool(t *testing.T) {
	next := []string{"127.0.0.4:3261", "[::1]:3261", "127.0.0.5:3261"}
	withMultipathd(t, impatient)
	d, other := newPathDisk(t), newPathDisk(t) // creating a disk waits for udev, which an outage can block
	host := &movingVolume{lio: d.lio}
	host.startDaemon(860)
	defer func() { host.stopDaemon() }()
	host.announce(linkA, linkB)
	d.node, d.published.Pool = host.follower, "tank"
	cutOnly(t, linkB)
	d.attach()
	cutOnly(t)
	d.underIO(func() {
		d.awaitMissing()
		host.stopDaemon()
		d.down()
		retry.Sleep(t.Context(), 10*time.Second)
		other.attach() // reconfigures multipathd during the outage
		other.detach()
		d.build(next...)
		d.allow(guestInitiator, &mutual)
		d.write(d.tpgt()+"/enable", "1")
		host.startDaemon(861)
		host.announce(next...)
		d.node = host.follower
		d.awaitIO("a move during a restart")
		d.awaitMissing()
		cutOnly(t, next[0], next[2])
		if pause := d.awaitIO("the loss of two links"); pause > 20*time.Second {
			t.Errorf("I/O paused for %s", pause)
		}
		d.awaitMissing(next[0], next[2])
	})
	f := d.open()
	d.check(d.node.Sever(t.Context(), d.published))
	other.attach()
	defer time.AfterFunc(20*time.Second, func() {
		t.Error("a severed map queues again", exec.Command("dmsetup", "message", wwidOf(d.published), "0", "fail_if_no_path").Run())
	}).Stop()
	if d.verifyOnce(f) == nil {
		t.Error("a severed disk accepts writes")
	}
}

func TestGuestPathsStayReadOnlyAndLeaveOtherDisks(t *testing.T) {
	withMultipathd(t, "defaults {\n find_multipaths yes\n}\n")
	a, single := guestAttacher(io.Discard), export(t, size, portal4).allow(guestInitiator, nil)
	bare := single.attachFor(a, single.target(portal4), nil)
	for _, byTarget := range []bool{true, false} {
		d := newPathDisk(t)
		if byTarget {
			d.write(d.tpgt()+"/acls/"+guestInitiator+"/lun_1/write_protect", "1")
		}
		d.published.Portals = []string{linkA}
		if d.attach(); !byTarget {
			realhost.Sh(t, "blockdev", "--setro", d.device)
		}
		d.published.Portals = []string{linkA, linkB}
		d.awaitMissing()
		if got := realhost.Sh(t, "blockdev", "--getro", d.device); strings.TrimSpace(got) != "1" {
			t.Errorf("the map is writable (protected by the target: %v)", byTarget)
		}
		if claimed, err := os.ReadFile("/etc/multipath/wwids"); !strings.Contains(string(claimed), "/"+wwidOf(d.published)) {
			t.Errorf("multipathd keeps its WWIDs elsewhere: %v", err)
		}
		realhost.Sh(t, "udevadm", "settle")
		if got := a.mappedSessions(d.published); len(got) != 2 {
			t.Errorf("the shortcut finds %+v", got)
		}
		_, err := a.DetachOrphan(t.Context(), d.target())
		d.check(err)
	}
	if now, _, err := a.Find(t.Context(), single.target()); err != nil || now != bare {
		t.Errorf("%+v has become %+v: %v", bare, now, err)
	}
}

func TestGuestPathsNameTheBlacklist(t *testing.T) {
	for name, entry := range map[string]string{"wwid": `wwid ".*"`, "vendor": "device {\nvendor LIO-ORG\nproduct .*\n}"} {
		t.Run(name, func(t *testing.T) {
			withMultipathd(t, "blacklist {\n"+entry+"\n}\n")
			d := newPathDisk(t)
			if _, err := d.node.Attach(guestContext(t), d.published, &mutual); fault.Kind(err) != fault.Precondition || !strings.Contains(err.Error(), "blacklist") {
				t.Error(err)
			}
			d.nothingLeft("the refusal")
		})
	}
}

// A session counts as logged in for several seconds after its link has failed.
func TestGuestCallsRightAfterACutAreShort(t *testing.T) {
	withMultipathd(t, "")
	const limit = 20 * time.Second
	d := newPathDisk(t)
	d.attach()
	afterCut := func(what string, call func()) {
		d.awaitMissing()
		cutOnly(t, linkA)
		start := time.Now()
		call()
		if t.Logf("%s took %s", what, time.Since(start)); time.Since(start) > limit {
			t.Errorf("%s took more than %s", what, limit)
		}
		cutOnly(t)
	}
	realhost.Sh(t, "zfs", "set", fmt.Sprintf("volsize=%d", 2*size), d.zvol)
	afterCut("an expansion", func() { d.check(d.node.Rescan(t.Context(), d.published)) })
	if got := strings.TrimSpace(realhost.Sh(t, "blockdev", "--getsize64", d.device)); got != fmt.Sprint(2*size) {
		t.Errorf("the map has %s bytes", got)
	}
	afterCut("a repeated attach", d.attach)
	afterCut("a detach", func() { d.check(d.node.Detach(t.Context(), d.published)) })
}

// The kernel cannot keep the users of a map from a later session, which is why a new publication waits for them.
func TestGuestAnOldMapWouldReachTheNextSession(t *testing.T) {
	withMultipathd(t, "")
	d := newPathDisk(t)
	d.attach()
	old := d.open()
	d.check(d.node.Sever(t.Context(), d.published))
	if _, err := d.node.Attach(guestContext(t), d.published, &mutual); err == nil || d.verifyOnce(old) == nil {
		t.Fatalf("the old map works again after an attach that has returned %v", err)
	}

	portals, err := checkTarget(d.published)
	d.check(err)
	_, err = guestAttacher(io.Discard).connectPaths(guestContext(t), d.published, portals, &mutual)
	d.check(err)
	testpoll.Within(testpoll.DefaultLimit).Every(time.Second).Retry(t, "a write through the old map", func() error { return d.verifyOnce(old) })
}
