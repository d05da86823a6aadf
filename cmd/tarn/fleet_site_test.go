package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/detached"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/fake/fakesite"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// routerSite runs commands as in a router. Its hosts have real services on fake pools, behind the real link.
type routerSite struct {
	*fakesite.Site
	t *testing.T
}

func newRouterSite(t *testing.T) routerSite { return routerSite{fakesite.New(t), t} }

// twoRoutedHosts returns host-a with the pool a, and host-b with b.
func twoRoutedHosts(t *testing.T, sharesRepository bool) (_ routerSite, a, b *routedHost) {
	s, first := newRouterSite(t), newRepository()
	second := first
	if !sharesRepository {
		second = newRepository()
	}
	return s, s.add("a", first, "production"), s.add("b", second, "production")
}

type routedHost struct {
	*rig.Env
	machine    *fakesite.Host
	pool       string
	repository repository
	backups    *backup.Service
	restores   *detached.Restores
	// distrustsRouter treats the router as one without the CA.
	distrustsRouter atomic.Bool
	standby
}

// standby implements api.Replicas. Hurry finds a standby only if hasStandby is true.
type standby struct {
	hasStandby atomic.Bool
	rounds     atomic.Int32
}

func (*standby) Measure(context.Context) error { return nil }
func (*standby) Status() []report.Replica      { return nil }
func (s *standby) Hurry(string) string {
	if !s.hasStandby.Load() {
		return ""
	}
	s.rounds.Add(1)
	return "192.0.2.11"
}

// add starts a host. An empty repository means no target.
func (s routerSite) add(pool string, r repository, installation string) *routedHost {
	return s.addRouting(pool, pool, r, installation)
}

// addRouting starts a host with a pool and the empty pool "spare". The router has only the one named routed.
func (s routerSite) addRouting(routed, pool string, r repository, installation string) *routedHost {
	h := &routedHost{machine: s.NewHost("host-"+pool, routed), pool: pool, repository: r, restores: detached.New(s.t.Context())}
	h.Env = rig.New(s.t, rig.Only(volume.NFS), func(c *controller.Config) {
		c.Pools = append(c.Pools, c.Pools[0])
		c.Pools[0].Name, c.Pools[1].Name, c.Pools[1].Parent = pool, "spare", "tank/spare"
		rig.Must(s.t, c.ZFS.(storage.ZFS).Make("tank/spare"))
		if r.Repository != nil {
			c.BackupTargets = []string{"offsite"}
		}
	})
	s.t.Cleanup(h.restores.Wait)
	h.repository.own = fakebackup.NewZFS(h.Host)
	cfg := backup.Config{Now: time.Now, Log: storage.Quiet(), Volumes: h.Service, Driver: rig.Driver, HostName: "host-" + pool, ZFS: h.repository.own}
	if r.Repository != nil {
		r.ZFS, cfg.Targets = h.repository.own, []*target.Target{{Name: "offsite", Repository: h.repository, Installation: installation}}
	}
	h.backups = backup.New(cfg)
	commands := api.Host{
		Volumes: h.Service, Backups: h.backups, Restores: h.restores, Replicas: &h.standby,
		MayReadSecrets: func(context.Context) bool { return !h.distrustsRouter.Load() },
		Summarize: func([]string) status.Summary {
			return status.Summary{Pools: []status.PoolSummary{status.SummarizePool(h.Reconciler().Last().Pools[0])}}
		},
		Report: func(context.Context) []bugreport.File {
			return []bugreport.File{{Name: "../../../pools.txt", Content: make([]byte, 1<<20)}}
		},
	}.ForRouters()
	h.machine.Calls.HandleCommands(s.t.Context(), commands)
	h.machine.Start(directory.Online)
	return h
}

// repository lets several hosts use one fake, which works on the pool of one host at a time.
type repository struct {
	*fakebackup.Repository
	mu  *sync.Mutex
	own *fakebackup.ZFS
}

func newRepository() repository {
	return repository{Repository: fakebackup.NewRepository(), mu: &sync.Mutex{}}
}

func (r repository) take() (release func()) {
	r.mu.Lock()
	r.ZFS = r.own
	return r.mu.Unlock
}

func (r repository) SaveFiles(ctx context.Context, m restic.Mount, parent restic.Parent, tags []string, p restic.Progress) (restic.Saved, error) {
	defer r.take()()
	return r.Repository.SaveFiles(ctx, m, parent, tags, p)
}

func (r repository) RestoreFiles(ctx context.Context, id string, m restic.Mount, p restic.Progress) error {
	defer r.take()()
	return r.Repository.RestoreFiles(ctx, id, m, p)
}

func (r repository) SaveBytes(ctx context.Context, name string, content []byte, tags []string) (string, error) {
	defer r.take()()
	return r.Repository.SaveBytes(ctx, name, content, tags)
}

func (r repository) Snapshots(ctx context.Context, tag string) ([]restic.Snapshot, error) {
	defer r.take()()
	return r.Repository.Snapshots(ctx, tag)
}

func (r repository) ReadBytes(ctx context.Context, s restic.Snapshot, name string) ([]byte, error) {
	defer r.take()()
	return r.Repository.ReadBytes(ctx, s, name)
}

// create makes a volume for the claim shop/CLAIM, and returns its ID. Its text is its name.
func (h *routedHost) create(name, claim string, pairs ...string) string {
	r := rig.With(rig.Sized(rig.OwnedBy(claim, "shop", name), 2*rig.MiB, 0), "pool", h.pool)
	r.Name = name
	for i := 0; i < len(pairs); i += 2 {
		r = rig.With(r, pairs[i], pairs[i+1])
	}
	id := h.MustCreate(r).ID
	h.WriteData(name, volume.NFS, name)
	return id
}

func (h *routedHost) uuid(name string) string {
	return h.Property(rig.Parent+"/"+name, volume.PropUUID)
}

func (h *routedHost) scheduledSnapshot(name string) string {
	short := record.ScheduledName(time.Now())
	rig.Must(h.T, h.ZFS().Snapshot(h.T.Context(), zfs.SnapshotSpec{Names: []string{rig.Parent + "/" + name + "@" + short}}))
	return short
}

// wantText compares the data of the volume whose ID first appears in a command's output.
func (h *routedHost) wantText(output, want string) {
	h.T.Helper()
	match := regexp.MustCompile(`volumeHandle: ` + h.pool + `/(\S+)`).FindStringSubmatch(output)
	if match == nil {
		h.T.Fatalf("there is no volume of pool %s in:\n%s", h.pool, output)
	}
	if got := h.repository.own.Read(rig.Parent + "/" + match[1]); got != want {
		h.T.Errorf("volume %s has %q, want %q", match[1], got, want)
	}
}

// try returns all output of a command, followed by its error.
func (s routerSite) try(ctx context.Context, line string) (string, error) {
	file := filepath.Join(s.t.TempDir(), "router.yaml")
	if err := os.WriteFile(file, []byte(s.RouterSettings()), 0o600); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	root, out := rootCommand(), &strings.Builder{}
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs(append(strings.Fields(line), "--config", file))
	err := root.ExecuteContext(ctx)
	if err != nil {
		fmt.Fprintln(out, err)
	}
	return out.String(), err
}

// prints expects success, and an output that matches each pattern, or does not if the pattern begins with "!".
func (s routerSite) prints(line string, patterns ...string) string {
	s.t.Helper()
	return s.expect(true, line, patterns)
}

func (s routerSite) fails(line string, patterns ...string) string {
	s.t.Helper()
	return s.expect(false, line, patterns)
}

func (s routerSite) expect(succeeds bool, line string, patterns []string) string {
	s.t.Helper()
	out, err := s.try(s.t.Context(), line)
	if (err == nil) != succeeds {
		s.t.Fatalf("tarn %s: want success=%v:\n%s", line, succeeds, out)
	}
	for _, p := range patterns {
		if pattern, isAbsent := strings.CutPrefix(p, "!"); regexp.MustCompile(pattern).MatchString(out) == isAbsent {
			s.t.Errorf("tarn %s: want %s in:\n%s", line, p, out)
		}
	}
	return out
}
