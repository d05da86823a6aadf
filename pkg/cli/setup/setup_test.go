package setup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
)

// fakeHost answers queries by prefix and records all other commands as changes.
type fakeHost struct {
	file, template string
	answers        map[string]string
	findings       []check.Finding
	obstacles      map[string]obstacle
	outdated       []string
	changes        []string
}

func newFakeHost(t *testing.T) *fakeHost {
	dir := t.TempDir()
	h := &fakeHost{
		file:     filepath.Join(dir, "tarn.yaml"),
		template: read(t, "../../../deploy/package/tarn.yaml") + "nodeName: a\nstateDir: " + dir,
		answers:  map[string]string{"zpool list": "tank\n", "zfs get -H -t volume": "", "zfs get -H -t filesystem": "", "systemctl show": "LoadState=loaded"},
	}
	if err := os.WriteFile(h.file, []byte(h.template), 0o600); err != nil {
		t.Fatal(err)
	}
	return h
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func (h *fakeHost) Run(_ context.Context, c run.Cmd) ([]byte, error) {
	line := c.Tool + " " + strings.Join(c.Args, " ")
	for prefix, answer := range h.answers {
		if strings.HasPrefix(line, prefix) {
			return []byte(answer), nil
		}
	}
	h.changes, h.findings = append(h.changes, line), nil
	return nil, nil
}

// init returns the command's output, followed by its error.
func (h *fakeHost) init(t *testing.T, o Options, typed string) string {
	var out strings.Builder
	s := &setup{
		Options: o, in: bufio.NewReader(strings.NewReader(typed)), out: &out, file: h.file, execute: h.Run,
		check:     func(context.Context, config.Config) []check.Finding { return h.findings },
		examine:   func(_ context.Context, parent, _ string) (obstacle, error) { return h.obstacles[parent], nil },
		nfs:       nfsd.Server(nfsd.PathsBelow(filepath.Dir(h.file))),
		compare:   func(context.Context, config.Config) ([]string, error) { return h.outdated, nil },
		waitReady: func(context.Context, config.Config) error { return nil },
		addresses: func() ([]netip.Addr, error) {
			return []netip.Addr{netip.IPv6Loopback(), netip.MustParseAddr("fe80::1"), netip.MustParseAddr("192.0.2.10")}, nil
		},
	}
	if err := s.run(t.Context()); err != nil {
		out.WriteString(err.Error())
	}
	return out.String()
}

func TestInitIsSafeToRepeat(t *testing.T) {
	h := newFakeHost(t)
	h.findings = []check.Finding{{Name: "iscsid", Status: check.Fail}, {Name: "parent tank/csi", Status: check.Fail, Advice: "zfs create tank/csi"}}
	out := h.init(t, Options{}, "\n\n")
	if got := strings.Join(h.changes, "; "); got != "systemctl enable --now iscsid; zfs create -p tank/csi; systemctl enable tarn; systemctl restart tarn" {
		t.Fatalf("ran %q:\n%s", got, out)
	}
	keyFile := filepath.Join(filepath.Dir(h.file), "master.key")
	want := h.template + "\npools:\n  - name: tank\n    parent: tank/csi\n    addresses: [192.0.2.10]\n" + read(t, keyFile)
	h.changes, h.answers["systemctl show"] = nil, "LoadState=loaded ActiveState=active UnitFileState=enabled"
	for result, list := range map[string][]Options{
		"Tarn is running": {{}, {Pool: "tank", Protocols: []string{"both"}}, {Pool: "tank=tank/csi", Mode: "All", Addresses: []string{"192.0.2.10"}}},
		"already set up":  {{Pool: "other"}, {Pool: "other=tank/csi"}, {Mode: "controller"}, {Addresses: []string{"192.0.2.11"}}},
	} {
		for _, o := range list {
			if out := h.init(t, o, ""); !strings.Contains(out, result) || len(h.changes) > 0 || read(t, h.file)+read(t, keyFile) != want {
				t.Errorf("%+v ran %q:\n%s", o, h.changes, out)
			}
		}
	}
}

func TestDryRunsAndRefusalsChangeNothing(t *testing.T) {
	yes, dry := Options{Yes: true}, Options{DryRun: true}
	for want, c := range map[string]struct {
		options                      Options
		typed, query, answer, failed string
	}{
		"systemctl restart tarn":           {options: dry, typed: "\n\n"},
		"name: big-1":                      {options: dry, typed: "\nBig.1\n\n", query: "zpool list", answer: "bpool\nBig.1"},
		"parent: tank/old":                 {options: dry, typed: "\n\n", query: "zfs get -H -t filesystem", answer: "tank/old"},
		`[192.0.2.10, "::1"]`:              {options: dry, typed: "tank/a\r\n192.0.2.10, ::1"},
		"portalHints: [192.0.2.1]":         {options: Options{DryRun: true, Mode: "node"}, typed: "192.0.2.1\n"},
		"EOF: pass --pool":                 {},
		"pools.addresses":                  {typed: "\n]#\n"},
		"a router runs in the cluster":     {options: Options{Yes: true, Mode: "router"}},
		"all, controller":                  {options: Options{Yes: true, Mode: "both"}},
		"FAIL  tool exportfs":              {failed: "tool exportfs"},
		"no ZFS pool":                      {query: "zpool list"},
		"(found bpool, tank): pass --pool": {options: yes, query: "zpool list", answer: "bpool\ntank"},
		"install Tarn's package":           {options: yes, query: "systemctl show", answer: "LoadState=not-found"},
		"restore the file":                 {options: yes, query: "zfs get -H -t volume", answer: "tank/csi/pvc-1"},
	} {
		h := newFakeHost(t)
		if c.query != "" {
			h.answers[c.query] = c.answer
		}
		if c.failed != "" {
			h.findings = []check.Finding{{Name: c.failed, Status: check.Fail}}
		}
		out := h.init(t, c.options, c.typed)
		files, err := os.ReadDir(filepath.Dir(h.file))
		if err != nil || !strings.Contains(out, want) || len(h.changes) > 0 || len(files) != 1 || read(t, h.file) != h.template {
			t.Errorf("want %q, ran %q, found %v (%v):\n%s", want, h.changes, files, err, out)
		}
	}
}

func TestCommentedSettingsOfThePackageAreValid(t *testing.T) {
	text := regexp.MustCompile(`(?m)^#(\w|  )`).ReplaceAllString(read(t, "../../../deploy/package/tarn.yaml"), "$1")
	c := config.Default()
	if err := c.Parse("tarn.yaml", text); err != nil {
		t.Fatal(err)
	}
	if err := c.Complete(); err != nil || len(c.Warnings) > 0 {
		t.Error(err, c.Warnings)
	}
}

func TestStandbyHostGetsNoSecondMasterKey(t *testing.T) {
	for imported, want := range map[string]string{"rpool": "copy the master key", "rpool\ntank": "Create the master key"} {
		h := newFakeHost(t)
		h.answers["zpool list"] = imported
		if err := os.WriteFile(h.file, []byte(h.template+"\nhostName: a\nhosts: [{name: a, address: 192.0.2.10, pools: [{name: tank}]}]"), 0o600); err != nil {
			t.Fatal(err)
		}
		if out := h.init(t, Options{Yes: true}, ""); !strings.Contains(out, want) {
			t.Errorf("want %q:\n%s", want, out)
		}
	}
}

func TestParentWithForeignDataIsRefused(t *testing.T) {
	const pools = "\npools: [{name: tank, parent: tank/data, addresses: 192.0.2.10}]"
	for want, c := range map[string]struct {
		options Options
		lines   string
	}{
		"tank/data contains files, and Tarn needs a dataset of its own: pass `--pool tank=tank/data/tarn`": {options: Options{Pool: "tank/data", Yes: true}},
		"`zfs set tarn:driver=io.github.tarn-csi tank/data`":                                               {options: Options{Pool: "fast=tank/data", Yes: true}},
		"set `parent: tank/data/tarn` in":                                                                  {lines: pools},
	} {
		h := newFakeHost(t)
		h.obstacles = map[string]obstacle{"tank/data": {"contains files", true, "tank/data"}, "tank/data/csi": {reason: "is a zvol"}}
		if err := os.WriteFile(h.file, []byte(h.template+c.lines), 0o600); err != nil {
			t.Fatal(err)
		}
		if out := h.init(t, c.options, ""); !strings.Contains(out, want) || len(h.changes) > 0 || read(t, h.file) != h.template+c.lines {
			t.Errorf("want %q, ran %q:\n%s", want, h.changes, out)
		}
	}
}

func TestWrongAnswersAreAskedAgain(t *testing.T) {
	h := newFakeHost(t)
	h.obstacles = map[string]obstacle{"tank/data": {"contains files", true, "tank/data"}}
	out := h.init(t, Options{}, "tnak\n/tank/data\nfast=tank/data\n\nnas\n192.0.2.10/24\n192.0.2.11\n\n")
	for _, want := range []string{
		"no ZFS pool tnak", "pools.", "tank/data contains files", "volumes [fast=tank/data/csi]: ", `"nas"`, "without a port or prefix length",
		"192.0.2.11 is not assigned", "name: fast", "parent: tank/data/csi", "addresses: [192.0.2.10]", "Tarn is running",
	} {
		var found bool
		if _, out, found = strings.Cut(out, want); !found {
			t.Fatalf("the output lacks %q at its place", want)
		}
	}
	if out := newFakeHost(t).init(t, Options{Mode: "node"}, "nas:2049\n,\n192.0.2.1\n"); strings.Count(out, "Address of the storage host") != 3 || !strings.Contains(out, "Tarn is running") {
		t.Errorf("on a node:\n%s", out)
	}
	// No answer can correct a flag.
	if out := newFakeHost(t).init(t, Options{NodeNetworks: []string{"192.0.2.10/24"}}, "\n\n"); !strings.HasPrefix(out, "nodeNetworks is") {
		t.Errorf("with a wrong flag:\n%s", out)
	}
	h = newFakeHost(t)
	h.obstacles = map[string]obstacle{"tank/csi": {"contains files", true, "tank/csi"}}
	if out := h.init(t, Options{Yes: true}, ""); !strings.HasSuffix(out, "pass --pool tank/csi/csi") || len(h.changes) > 0 {
		t.Errorf("with --yes, ran %q:\n%s", h.changes, out)
	}
}

func TestInitEndsWithProblemsAndTheNextStep(t *testing.T) {
	for mode, next := range map[string]string{"all": "`tarn demo`", "controller": "`tarn join`", "node": "unix:///run/tarn/csi.sock"} {
		h := newFakeHost(t)
		h.answers["systemctl"] = "LoadState=loaded" // keeps the findings
		h.findings = []check.Finding{{Name: "user", Status: check.OK}, {Name: "clock", Status: check.Warn, Found: "is wrong"}}
		out := h.init(t, Options{Mode: mode, Addresses: []string{"192.0.2.10"}, Yes: true}, "")
		if !regexp.MustCompile(`tarn check\nWARN  clock  is wrong\nTarn is running.*\nNext: .*` + next + `.*\n$`).MatchString(out) {
			t.Errorf("%s:\n%s", mode, out)
		}
	}
}

func TestDaemonWithAnOutdatedConfigurationIsRestarted(t *testing.T) {
	h := newFakeHost(t)
	h.init(t, Options{Yes: true}, "")
	h.changes, h.outdated, h.answers["systemctl show"] = nil, []string{"kms[local]"}, "LoadState=loaded ActiveState=active UnitFileState=enabled"
	if out := h.init(t, Options{}, ""); strings.Join(h.changes, "; ") != "systemctl restart tarn" {
		t.Errorf("ran %q:\n%s", h.changes, out)
	}
}

func TestManageGIDsIsDisabledOnlyWithConsent(t *testing.T) {
	flags := Options{Pool: "tank", Addresses: []string{"192.0.2.10"}, Terminal: true}
	for name, c := range map[string]struct {
		options      Options
		typed, file  string
		asks, writes bool
	}{
		"yes":                 {typed: "\n\nperhaps\nY\n", asks: true, writes: true},
		"Enter":               {typed: "\n\n\n", asks: true},
		"end of the input":    {typed: "\n\n", asks: true},
		"dry run":             {options: Options{DryRun: true}, typed: "\n\ny\n", asks: true},
		"--yes":               {options: Options{Yes: true, Terminal: true}, typed: "y\n"},
		"script":              {options: flags, typed: "y\n"},
		"flag":                {options: Options{Yes: true, FixGroups: new(true)}, writes: true},
		"flag is false":       {options: Options{FixGroups: new(false)}, typed: "\n\ny\n"},
		"only iSCSI":          {options: Options{Protocols: []string{"iscsi"}}, typed: "\n\ny\n"},
		"converted by Debian": {typed: "\n\ny\n", file: "nfs.conf.d/local.conf", asks: true, writes: true},
		"set by a later file": {typed: "\n\ny\n", file: "nfs.conf.d/zz.conf"},
		"set by our own file": {typed: "\n\ny\n", file: "nfs.conf.d/tarn.conf"},
	} {
		h := newFakeHost(t)
		root := filepath.Dir(h.file)
		conf := filepath.Join(root, "etc", cmp.Or(c.file, "nfs.conf"))
		if err := errors.Join(os.MkdirAll(filepath.Dir(conf), 0o755), os.WriteFile(conf, []byte("[mountd]\nmanage-gids=y\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
		out := h.init(t, c.options, c.typed)
		s, err := nfsd.Server(nfsd.PathsBelow(root)).Settings()
		_, managed := s.ManagedGroups()
		if err != nil || managed == c.writes || strings.Contains(out, "nfs-server") ||
			strings.Contains(out, "[y/N]") != c.asks || !strings.Contains(out, "tarn check") {
			t.Errorf("%s: manage-gids is %t (%v), ran %q:\n%s", name, managed, err, h.changes, out)
		}
	}
}

func TestThreadsAreRaisedOnlyWithConsent(t *testing.T) {
	agreed := Options{Yes: true, RaiseThreads: new(true)}
	for name, c := range map[string]struct {
		options              Options
		typed, conf          string
		running, wantThreads string
		wantConf             string
	}{
		"yes":              {typed: "\n\ny\n", running: "8", wantThreads: "32", wantConf: "32"},
		"Enter":            {typed: "\n\n\n", running: "8", wantThreads: "8"},
		"--yes":            {options: Options{Yes: true}, running: "8", wantThreads: "8"},
		"flag":             {options: agreed, running: "16", wantThreads: "32", wantConf: "32"},
		"stopped server":   {options: agreed, running: "0", wantThreads: "0", wantConf: "32"},
		"the user's value": {options: agreed, conf: "[nfsd]\nthreads=8\n", running: "8", wantThreads: "8", wantConf: "8"},
	} {
		h := newFakeHost(t)
		root := filepath.Dir(h.file)
		files := map[string]string{"etc/nfs.conf": c.conf, "proc/fs/nfsd/threads": c.running + "\n"}
		for _, cpu := range []string{"cpu0", "cpu1", "cpu2", "cpu3"} {
			files["sys/devices/system/cpu/"+cpu+"/online"] = "1\n"
		}
		for name, text := range files {
			file := filepath.Join(root, name)
			if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
				t.Fatal(err)
			}
		}
		out := h.init(t, c.options, c.typed)
		server := nfsd.Server(nfsd.PathsBelow(root))
		threads, threadsErr := server.Threads()
		s, err := server.Settings()
		if conf := s.Conf.Get("nfsd", "threads").Text; errors.Join(err, threadsErr) != nil || threads != c.wantThreads || conf != c.wantConf {
			t.Errorf("%s: %s threads run and %q are configured (%v, %v):\n%s", name, threads, conf, err, threadsErr, out)
		}
	}
}

func TestRunningNFSServerPausesWhenManageGIDsIsDisabled(t *testing.T) {
	h := newFakeHost(t)
	for name, text := range map[string]string{"etc/nfs.conf": "[mountd]\nmanage-gids=y\n", "proc/9/stat": "9 (rpc.mountd) S 1\n"} {
		file := filepath.Join(filepath.Dir(h.file), name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		out := h.init(t, Options{Yes: true, FixGroups: new(true)}, "")
		if !strings.HasPrefix(strings.Join(h.changes, "; "), "systemctl stop nfs-server nfs-mountd; systemctl start nfs-server") || time.Since(began) <= 30*time.Second {
			t.Errorf("ran %q in %s:\n%s", h.changes, time.Since(began), out)
		}
	})
}

func TestLocalOnlyHostGetsNoNetworkSettings(t *testing.T) {
	h := newFakeHost(t)
	want := h.template + "\nlocalOnly: true\npools:\n  - name: tank\n    parent: tank/csi\n    addresses: [127.0.0.1]\n"
	for _, o := range []Options{{LocalOnly: true, Pool: "tank"}, {LocalOnly: true}, {}} {
		if out := h.init(t, o, ""); !strings.Contains(out, "Tarn is running") || strings.Contains(out, "master key") || read(t, h.file) != want {
			t.Errorf("%+v:\n%s", o, out)
		}
	}
}

func TestConfiguredHostDoesNotBecomeLocalOnly(t *testing.T) {
	h := newFakeHost(t)
	h.init(t, Options{Yes: true}, "")
	if out := h.init(t, Options{LocalOnly: true}, ""); !strings.Contains(out, "--local-only differs") {
		t.Error(out)
	}
}
