package iscsi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
)

const (
	otherPortal  = "198.51.100.10:3260"
	settingsFile = "multipath/conf.d/tarn-" + testSerial + ".conf"
)

// answerForPaths imitates the commands of multipathd that only several paths need. It returns "" for others.
func (w world) answerForPaths(args []string) string {
	switch {
	case args[0] == "reconfigure" && w.mode("busy") != "":
		w.set("busy.mode", "")
		return "timeout"
	case args[0] == "reconfigure":
		w.set("loaded", cmp.Or(w.mode("config_dir"), w.get(settingsFile)))
	case args[1] == "config":
		return "defaults {\n\tmax_polling_interval 40\n\tpolling_interval 10\n}\n" + w.get("loaded")
	case args[len(args)-1] == "%m %t %T":
		return cmp.Or(w.get("states"), "map active ready\nmpatha active ready")
	case args[0] == "add" && w.mode("add") != "":
		return w.mode("add")
	case args[0] == "add":
		disks := []string{args[2]}
		if old, err := os.ReadDir(w.path("sys/block/dm-3/slaves")); err == nil {
			for _, d := range old {
				disks = append(disks, d.Name())
			}
			w.undm("dm-3")
		}
		w.dm(3, "map", "mpath-"+wwidOf(testTarget()), disks...)
	case args[0] != "restorequeueing":
		return ""
	}
	return "ok"
}

// twoLinks is a node with multipathd, and a target with two portals.
type twoLinks struct {
	world
	*Attacher
	t      *testing.T
	target attach.Target
}

func withTwoLinks(t *testing.T, test func(*testing.T, twoLinks)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		l := twoLinks{w, w.attacher(io.Discard), t, testTarget()}
		l.target.Portals, l.target.Multipath = []string{testPortal, otherPortal}, true
		mounted(l.Attacher)
		w.add("proc/net/unix", multipathdSocket)
		l.connectOnly(testPortal, otherPortal)
		test(t, l)
	})
}

func (l twoLinks) connectOnly(portals ...string) {
	servers := map[string]server{}
	for _, p := range portals {
		servers[p] = withCHAP()
	}
	l.serve(servers)
}

func (l twoLinks) wantAttach(device string, sessions int) {
	l.t.Helper()
	if d, err := l.Attach(ctx, l.target, credentials); err != nil || d.Path != l.path("dev/"+device) || len(l.sessionsLeft()) != sessions {
		l.t.Fatalf("attached %+v with %d sessions: %v", d, len(l.sessionsLeft()), err)
	}
}

func (l twoLinks) wantMissingAfterRestore(want ...string) {
	l.t.Helper()
	for range 3 {
		must(l.RestorePaths(ctx, l.target))
	}
	if got, err := l.MissingPaths(ctx, l.target); err != nil || !slices.Equal(got, want) {
		l.t.Fatalf("missing %v, want %v: %v", got, want, err)
	}
}

func (l twoLinks) wantDetached() {
	l.t.Helper()
	l.nothingLeft(l.t, "paths")
	if left := l.get(settingsFile) + l.get("sys/block/dm-3/dev"); left != "" || strings.HasPrefix(l.get("multipath/wwids"), "/") {
		l.t.Errorf("the map, its settings or its WWID are left: %s", left)
	}
}

func TestDiskAttachesWithOnePathAndGainsTheOther(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.connectOnly(otherPortal)
		l.set("busy.mode", "once")
		l.wantAttach("dm-3", 1)
		if !strings.Contains(l.get("loaded"), "no_path_retry 14\n") {
			t.Errorf("the map does not wait for 120 s:\n%s", l.get("loaded"))
		}
		l.wantMissingAfterRestore(testPortal)
		l.connectOnly(testPortal, otherPortal)
		l.wantMissingAfterRestore()
		must(l.Detach(ctx, l.target))
		l.wantMissingAfterRestore(testPortal, otherPortal)
		l.wantDetached()
	})
}

func TestLostPathIsLeftToIscsid(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.set("sys/class/iscsi_session/session1/state", "FREE")
		l.set("sys/class/iscsi_session/session2/recovery_tmo", "5")
		l.wantAttach("dm-3", 2)
		l.remove("calls")
		l.wantMissingAfterRestore(testPortal)
		if timeout := l.get("sys/class/iscsi_session/session2/recovery_tmo"); timeout != "2" || len(l.calls("")) > 0 {
			t.Errorf("the timeout is %s after %q", timeout, l.calls(""))
		}
		for _, lost := range []int{0, 2} {
			if list, err := l.Attachments(ctx); err != nil || list[0].Lost != lost {
				t.Errorf("%+v, %v, want %d lost", list, err, lost)
			}
			l.set("sys/class/iscsi_session/session2/state", "FREE")
		}
		_, err := l.DetachOrphan(ctx, testOrphan)
		must(err)
		l.wantDetached()
	})
}

func TestPathsNeverFallBackToABareDisk(t *testing.T) {
	for want, change := range map[string][2]string{
		"multipathd does not run": {"proc/net/unix", ""},
		"blacklist_exceptions":    {"add.mode", "blacklisted"},
		"created no map":          {"add.mode", "fail"},
		"config_dir":              {"config_dir.mode", "elsewhere"},
		"cannot write":            {"multipath", "a file"},
		"cannot connect":          {"servers", "{}"},
	} {
		withTwoLinks(t, func(t *testing.T, l twoLinks) {
			l.deviceTimeout = 3 * firstInterval
			l.set(change[0], change[1])
			if _, err := l.Attach(ctx, l.target, credentials); fault.Kind(err) == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
			if want == "cannot connect" && len(l.calls("reconfigure")) > 0 {
				t.Error("a failed login has restarted the outage of all maps")
			}
			l.wantDetached()
		})
	}
}

func TestAttachmentKeepsItsKindUntilItEnds(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, several twoLinks) {
		single := several
		single.target.Multipath = false
		single.set(settingsFile, "from before a reboot")
		single.wantAttach("sdbb", 1)
		several.wantAttach("sdbb", 1)
		if err := several.RestorePaths(ctx, several.target); fault.Kind(err) != fault.Precondition || len(several.sessionsLeft()) != 1 {
			t.Errorf("a disk without a map: %v", err)
		}
		must(several.Detach(ctx, several.target))
		several.wantAttach("dm-3", 2)
		single.wantAttach("dm-3", 2)
		must(single.Detach(ctx, single.target))
		single.wantDetached()
	})
}

func TestSeveredMapGetsNoPathWhileItIsOpen(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		must(l.Sever(ctx, l.target))
		l.set("multipath.mode", "in use")
		l.remove("calls")
		l.wantMissingAfterRestore(testPortal, otherPortal)
		if _, err := l.Attach(ctx, l.target, credentials); fault.Kind(err) != fault.Precondition || len(l.calls("--login")) > 0 {
			t.Errorf("%v after %q", err, l.calls("--login"))
		}
	})
}

func TestSeverRepeatsAFailedEndOfQueueing(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.set("multipathd.mode", "fail")
		if l.Sever(ctx, l.target) == nil {
			t.Fatal("the failure is not reported")
		}
		l.set("multipathd.mode", "")
		l.remove("calls")
		if must(l.Sever(ctx, l.target)); len(l.calls("disablequeueing")) != 1 {
			t.Errorf("the map still queues after %q", l.calls(""))
		}
	})
}

func TestRefusedDetachKeepsTheQueueOfAWorkingMap(t *testing.T) {
	for state, want := range map[string]int{loggedIn: 1, "FREE": 0} {
		withTwoLinks(t, func(t *testing.T, l twoLinks) {
			l.connectOnly(testPortal)
			l.wantAttach("dm-3", 1)
			l.set("multipath.mode", "in use")
			l.set("sys/class/iscsi_session/session1/state", state)
			if err := l.Detach(ctx, l.target); fault.Kind(err) != fault.Precondition || len(l.calls("restorequeueing")) != want {
				t.Errorf("%s: %v after %q", state, err, l.calls("queueing"))
			}
		})
	}
}

func TestMapIsResizedOnlyWithAnActivePath(t *testing.T) {
	for states, want := range map[string]bool{"map failed ready\nother active ready\nmap active faulty": false, "map failed faulty\nmap active ready": true} {
		withTwoLinks(t, func(t *testing.T, l twoLinks) {
			l.wantAttach("dm-3", 2)
			l.set("sys/block/dm-3/size", "1\n")
			l.set("states", states)
			// The fake map never grows.
			if err := l.Rescan(ctx, l.target); fault.Kind(err) != fault.Unavailable || (len(l.calls("resize map")) > 0) != want {
				t.Errorf("%q: %v after %q", states, err, l.calls("resize map"))
			}
		})
	}
}

func TestPathOutsideTheMapDoesNotMakeADiskReachable(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.remove("sys/block/sdbb/holders/dm-3")
		must(l.Reachable(ctx, l.target))
		l.set("sys/class/iscsi_session/session2/state", "FREE")
		if err := l.Reachable(ctx, l.target); fault.Kind(err) != fault.Unavailable {
			t.Error(err)
		}
	})
}

func TestFindSkipsAPathOutsideTheMap(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.remove("sys/block/sdbb/holders/dm-3")
		if d, _, err := l.Find(ctx, l.target); err != nil || d.Path != l.path("dev/dm-3") {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

func TestPathWithoutASizeIsRescanned(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.wantAttach("dm-3", 2)
		l.set("sys/block/sdbb/size", "0\n")
		if must(l.RestorePaths(ctx, l.target)); len(l.calls("/rescan")) != 1 {
			t.Error(l.calls("write"))
		}
	})
}

func TestFailedResizeDoesNotPreventALogin(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		const thirdPortal = "203.0.113.10:3260"
		l.target.Portals = append(l.target.Portals, thirdPortal)
		l.wantAttach("dm-3", 2)
		l.remove("sys/block/sdbb/holders/dm-3")
		l.set("sys/block/dm-3/size", "1\n")
		l.connectOnly(l.target.Portals...)
		if err := l.RestorePaths(ctx, l.target); !errors.Is(err, fault.Unavailable) || len(l.sessionsLeft()) != 3 {
			t.Errorf("%v with %d sessions", err, len(l.sessionsLeft()))
		}
	})
}

func TestDetachWaitsForARestore(t *testing.T) {
	withTwoLinks(t, func(t *testing.T, l twoLinks) {
		l.connectOnly(testPortal)
		l.wantAttach("dm-3", 1)
		var err error
		l.responds = func(ctx context.Context, _ string) bool {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			err = l.Detach(ctx, l.target)
			return false
		}
		if must(l.RestorePaths(ctx, l.target)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a detach just before the login: %v", err)
		}
	})
}
