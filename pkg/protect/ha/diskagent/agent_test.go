package diskagent

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

const (
	down     = "cs:Unconfigured"
	idle     = "cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----"
	target   = "cs:SyncTarget ro:Secondary/Secondary ds:Inconsistent/UpToDate C r-----"
	source   = "cs:SyncSource ro:Secondary/Secondary ds:UpToDate/Inconsistent C r-----"
	diskless = "cs:Connected ro:Primary/Secondary ds:Diskless/UpToDate C r-----"
)

func label(path string) []byte { return []byte(pathPair + "\x00\x00\x00\x0a" + path + "\x00\x00") }

type host struct {
	disks [2]string
	// up is the state after a start. The first refusals calls of drbdsetup fail.
	up          string
	refusals    int
	path        string
	lacksFile   bool
	hasDiverged bool
}

// run returns the exit status of an action, and the last words of its commands.
func (h host) run(t *testing.T, action string) (int, string) {
	root := fstest.MapFS{
		"proc/drbd": {Data: []byte(fakeha.Proc(h.disks[:]...))}, drbd.SplitFile[1:]: {},
		"dev/a0": {}, "dev/a1": {Data: append(label("/dev/drbd0"), label(cmp.Or(h.path, "/dev/drbd1"))...)},
	}
	if h.lacksFile {
		delete(root, drbd.SplitFile[1:])
	}
	if h.hasDiverged {
		root[drbd.SplitBrainFile[1:]] = &fstest.MapFile{}
	}
	var steps []string
	execute := func(_ context.Context, c run.Cmd) ([]byte, error) {
		words := strings.TrimPrefix(strings.Join(c.Args[max(0, len(c.Args)-2):], " "), "--quiet --")
		switch {
		case c.Tool == "modprobe" || words == "sh-ll-dev all":
			return []byte("/dev/a0\n/dev/a1\n"), nil
		case words == "adjust all":
			root["proc/drbd"].Data = []byte(fakeha.Proc(h.up))
		case c.Tool == "drbdsetup" && h.refusals > 0:
			h.refusals--
			return nil, errors.New("refused")
		}
		steps = append(steps, words)
		return nil, nil
	}
	var out strings.Builder
	env := map[string]string{"OCF_RESKEY_pool": "tank", "OCF_RESKEY_disks": "2"}
	a := Agent{Execute: execute, Root: root, Log: func(string) {}, Remove: func(string) error { steps = append(steps, "forget"); return nil }}
	status := a.Run(t.Context(), ocf.Call{Action: action, Getenv: func(name string) string { return env[name] }, Stdout: &out, Stderr: &out})
	return status, strings.Join(steps, "; ")
}

func TestActions(t *testing.T) {
	type disks = [2]string
	stopped := disks{down, down}
	for name, c := range map[string]struct {
		action string
		host
		status int
		steps  string
	}{
		"start":                         {"start", host{disks: stopped, up: idle}, ocf.Success, "update=-1; adjust all; update=10000"},
		"start alone":                   {"start", host{disks: stopped, up: fakeha.BootedAlone}, ocf.Success, "update=-1; adjust all; update=-1"},
		"start without a disk":          {"start", host{disks: stopped, up: diskless}, ocf.Failed, "update=-1; adjust all"},
		"start after a bare import":     {"start", host{disks: stopped, up: idle, path: "/dev/sdb"}, ocf.Failed, "update=-1"},
		"start with the old layout":     {"start", host{disks: stopped, up: idle, lacksFile: true}, ocf.Failed, "update=-1"},
		"promote retries":               {"promote", host{disks: disks{idle, idle}, refusals: 3}, ocf.Success, "primary 0; primary 1"},
		"promote with one stale disk":   {"promote", host{disks: disks{idle, fakeha.BootedAlone}}, ocf.Failed, ""},
		"demote a partial promotion":    {"demote", host{disks: disks{idle, fakeha.Active}, refusals: 3}, ocf.Success, "secondary 1"},
		"demote a disk that stays open": {"demote", host{disks: disks{idle, fakeha.Active}, refusals: 9999}, ocf.Failed, ""},
		"stop needs no configuration":   {"stop", host{disks: disks{idle, idle}, lacksFile: true}, ocf.Success, "update=-1; down tank-0; down tank-1"},
		"stopped":                       {"monitor", host{disks: stopped}, ocf.NotRunning, ""},
		"half stopped":                  {"monitor", host{disks: disks{idle, down}}, ocf.NotRunning, "update=-1"},
		"active":                        {"monitor", host{disks: disks{fakeha.Active, fakeha.Active}}, ocf.Promoted, "update=10000; unfence-peer tank-0"},
		"one link is cut":               {"monitor", host{disks: disks{fakeha.Active, fakeha.Alone}}, ocf.Promoted, "update=10000"},
		"half promoted":                 {"monitor", host{disks: disks{fakeha.Active, fakeha.CutOff}}, ocf.FailedPromoted, "update=10000"},
		"a disk has failed":             {"monitor", host{disks: disks{fakeha.Active, diskless}}, ocf.Promoted, "update=10; unfence-peer tank-0"},
		"a disk is synchronizing":       {"monitor", host{disks: disks{idle, target}}, ocf.Success, "update=-1"},
		"each host has one disk":        {"monitor", host{disks: disks{source, target}}, ocf.Success, "update=10"},
		"DRBD has given up":             {"monitor", host{disks: disks{fakeha.Active, fakeha.SplitBrain}}, ocf.Promoted, "update=10000; connect tank-1"},
		"a split brain stays":           {"monitor", host{disks: disks{fakeha.Active, fakeha.SplitBrain}, hasDiverged: true}, ocf.Promoted, "update=10000"},
		"a split brain has ended":       {"monitor", host{disks: disks{fakeha.Standby, fakeha.Standby}, hasDiverged: true}, ocf.Success, "update=10000; forget"},
		"an unknown action":             {"reload", host{disks: stopped}, ocf.Unimplemented, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			if status, steps := c.run(t, c.action); status != c.status || steps != c.steps {
				t.Errorf("%s: status %d after %q", name, status, steps)
			}
		})
	}
}

func TestMetadataIsXML(t *testing.T) {
	if err := xml.Unmarshal([]byte(metadata), new(struct{})); err != nil {
		t.Error(err)
	}
}

func FuzzABarePathIsFoundAnywhere(f *testing.F) {
	f.Add(label("/dev/drbd0"), []byte(pathPair))
	f.Fuzz(func(t *testing.T, before, after []byte) {
		if !hasBarePath([]byte(string(before) + string(label("/dev/sda")) + string(after))) {
			t.Error("the path was missed")
		}
	})
}
