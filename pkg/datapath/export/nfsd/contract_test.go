package nfsd_test

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
)

// The rules run against a fake host and, in the guest, against a real NFS server.

type rule struct {
	name  string
	check func(w *world)
}

// host is the fake or real NFS server under test.
type host interface {
	nfsd.Runner
	Paths() nfsd.Paths
	// Exports is the host's /etc/exports.
	Exports() string
	// ByHand runs exportfs as an administrator would.
	ByHand(args ...string) error
	StartServer() error
	StopServer() error
	StartMountd() error
	StopMountd() error
}

// world is a host and an exporter on it.
type world struct {
	*testing.T
	*nfsd.Exporter
	host   host
	runner *counter
	// dir holds the directories to export. Its name contains a space.
	dir string
	log *strings.Builder
}

// Name resolves the conflict between the two embedded types.
func (w *world) Name() string { return w.T.Name() }

// counter counts child processes.
type counter struct {
	below nfsd.Runner
	lines []string
}

func (c *counter) Run(ctx context.Context, cmd run.Cmd) ([]byte, error) {
	c.lines = append(c.lines, cmd.Tool+" "+strings.Join(cmd.Args, " "))
	return c.below.Run(ctx, cmd)
}

func newWorld(t *testing.T, h host, dir string) *world {
	w := &world{T: t, host: h, runner: &counter{below: h}, dir: dir, log: &strings.Builder{}}
	w.Exporter = w.exporter("tarn.example")
	return w
}

// exporter returns a new Exporter, which simulates another process on the host.
func (w *world) exporter(instance string) *nfsd.Exporter {
	log := logrus.New()
	log.SetOutput(io.MultiWriter(w.log, io.Discard))
	return nfsd.New(w.runner, w.host.Paths(), instance, log)
}

func (w *world) must(errs ...error) {
	w.Helper()
	for _, err := range errs {
		if err != nil {
			w.Fatalf("preparation: %v", err)
		}
	}
}

func (w *world) works(err error) {
	w.Helper()
	if err != nil {
		w.Fatalf("it should succeed: %v", err)
	}
}

// together runs call for all volumes concurrently, so that they share a batch.
func (w *world) together(list []export.Volume, call func(export.Volume) error) {
	w.Helper()
	errs := make(chan error, len(list))
	for _, v := range list {
		go func() { errs <- call(v) }()
	}
	var all error
	for range list {
		all = errors.Join(all, <-errs)
	}
	w.works(all)
}

func (w *world) fails(err, kind error) {
	w.Helper()
	if err == nil || !errors.Is(err, kind) {
		w.Fatalf("the error is %v, and should be of kind %v", err, kind)
	}
}

func equal[T comparable](w *world, what string, got, want T) {
	w.Helper()
	if got != want {
		w.Fatalf("%s: %v, and should be %v", what, got, want)
	}
}

const (
	uuidA = "0123456789abcdef0123456789abcdef"
	uuidB = "fedcba9876543210fedcba9876543210"
)

// volume returns a volume with its own directory and a grant per node. Each node is a list
// of addresses, with the prefix "ro " for read-only access.
func (w *world) volume(uuid string, nodes ...string) export.Volume {
	w.Helper()
	v := export.Volume{ID: "pool/" + uuid[:4], UUID: uuid, Source: filepath.Join(w.dir, uuid[:4]), Squash: export.Squash{Mode: "none", AnonUID: 65534, AnonGID: 65534}}
	w.must(os.MkdirAll(v.Source, 0o755))
	for i, n := range nodes {
		list, readOnly := strings.CutPrefix(n, "ro ")
		g := export.Grant{Node: string(rune('a' + i)), ReadOnly: readOnly}
		for a := range strings.FieldsSeq(list) {
			g.Addresses = append(g.Addresses, netip.MustParseAddr(a))
		}
		v.Grants = append(v.Grants, g)
	}
	return v
}

// table returns a path's options by client. It does not use the parser under test.
func (w *world) table(path string) map[string]string {
	w.Helper()
	raw, err := os.ReadFile(w.host.Paths().Etab)
	w.must(err)
	grants := map[string]string{}
	for line := range strings.Lines(string(raw)) {
		p, rest, _ := strings.Cut(strings.TrimSpace(line), "\t")
		host, opts, _ := strings.Cut(rest, "(")
		if strings.ReplaceAll(p, `\040`, " ") == path {
			grants[host] = "," + strings.TrimSuffix(opts, ")") + ","
		}
	}
	return grants
}

// granted expects exactly these clients.
func (w *world) granted(path string, hosts ...string) {
	w.Helper()
	slices.Sort(hosts)
	equal(w, "clients of "+path, strings.Join(slices.Sorted(maps.Keys(w.table(path))), " "), strings.Join(hosts, " "))
}

// files returns the number of export files.
func (w *world) files() int {
	w.Helper()
	entries, err := os.ReadDir(w.host.Paths().ExportsDir)
	if !errors.Is(err, os.ErrNotExist) {
		w.must(err)
	}
	return len(entries)
}

// interrupted runs a call that can change the export file but not mountd's table. The call
// must fail.
func (w *world) interrupted(call func() error) {
	w.Helper()
	obstacle := atomicfile.TempPath(w.host.Paths().Etab)
	w.must(os.MkdirAll(filepath.Join(obstacle, "full"), 0o755))
	err := call()
	w.must(os.RemoveAll(obstacle))
	w.fails(err, fault.Unavailable)
}

// exportAll rereads all export files, as nearly every zfs command does.
func (w *world) exportAll() {
	w.Helper()
	w.must(w.host.ByHand("-ra"))
}

func runRules(t *testing.T, fresh func(t *testing.T) *world) {
	for _, group := range [][]rule{exportRules, repairRules, serverRules} {
		for _, r := range group {
			t.Run(strings.ReplaceAll(r.name, " ", "-"), func(t *testing.T) { r.check(fresh(t)) })
		}
	}
}

func TestContractFake(t *testing.T) {
	runRules(t, func(t *testing.T) *world {
		t.Parallel()
		return fakeWorld(t)
	})
}

// status returns the listed state of one volume.
func (w *world) status(uuid string) (export.Status, bool) {
	w.Helper()
	list, err := w.List(w.Context())
	w.works(err)
	i := slices.IndexFunc(list, func(s export.Status) bool { return s.UUID == uuid })
	if i < 0 {
		return export.Status{}, false
	}
	return list[i], true
}
