package backup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakebackup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

const (
	day      = 24 * time.Hour
	nfs      = volume.NFS
	iscsi    = volume.ISCSI
	testSize = 2 * rig.MiB
)

// monday is in the past, so the snapshots of the fake pool, which follow the real clock, are newer.
var monday = time.Date(2021, 1, 4, 0, 0, 0, 0, time.UTC)

// host is a storage host with the target "offsite", and a clock that only the test moves.
type host struct {
	*rig.Env
	zfs          *fakebackup.ZFS
	repo         *fakebackup.Repository
	backups      *Service
	schedule     *schedule
	now          time.Time
	appendOnly   bool
	usesSegments bool
	identities   map[string]identity.Source
}

func withTargets(c *controller.Config) { c.BackupTargets = []string{"offsite", "removed"} }

func newHost(t *testing.T, change ...func(*controller.Config)) *host {
	return hostOn(rig.New(t, append(change, withTargets)...), fakebackup.NewRepository(), monday)
}

func hostOn(e *rig.Env, repo *fakebackup.Repository, now time.Time) *host {
	h := &host{Env: e, zfs: fakebackup.NewZFS(e.Host), repo: repo, now: now}
	repo.ZFS = h.zfs
	h.connect()
	return h
}

// replacement returns an empty host that takes over the repository.
func (h *host) replacement(change ...func(*controller.Config)) *host {
	return hostOn(rig.New(h.T, append(change, withTargets)...), h.repo, h.now.Add(time.Hour))
}

// connect starts a backup service without any state.
func (h *host) connect() {
	h.backups = New(Config{
		Targets: []*target.Target{{Name: "offsite", Installation: "production", Repository: h.repo, AppendOnly: h.appendOnly, UsesSegments: h.usesSegments}},
		Now:     func() time.Time { return h.now }, Log: storage.Quiet(), Identities: h.identities,
		Volumes: h.Service, Driver: rig.Driver, KMS: h.Config.KMS.Names(), ZFS: h.zfs, ReleaseDevice: h.zfs.ReleaseDevice,
	})
	h.schedule = h.backups.newSchedule(h.backups.targets[0])
}

func (h *host) restart() {
	h.Start()
	h.connect()
}

// machine returns the service of a command on another machine, which has no daemon and may delete.
func (h *host) machine() *Service {
	return New(Config{Targets: []*target.Target{{Name: "offsite", Repository: h.repo}}, Now: func() time.Time { return h.now }, Log: storage.Quiet()})
}

func eachProtocol(t *testing.T, test func(t *testing.T, protocol string)) {
	for _, protocol := range []string{nfs, iscsi} {
		t.Run(protocol, func(t *testing.T) { test(t, protocol) })
	}
}

const (
	claimKey     = "csi.storage.k8s.io/pvc/name"
	namespaceKey = "csi.storage.k8s.io/pvc/namespace"
)

// create makes a volume for the claim shop/NAME, with further keys and values. Its text is NAME1.
func (h *host) create(name, protocol string, pairs ...string) volume.Volume {
	h.T.Helper()
	r := rig.Sized(rig.Request(name, protocol), testSize, 0)
	if protocol == iscsi {
		r.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	}
	pairs = append([]string{"backup", "offsite", namespaceKey, "shop", claimKey, name, "csi.storage.k8s.io/pv/name", name}, pairs...)
	for i := 0; i < len(pairs); i += 2 {
		r.Parameters[pairs[i]] = pairs[i+1]
	}
	v := h.MustCreate(r)
	h.write(name, name+"1")
	return v
}

func dataset(name string) string { return rig.Parent + "/" + name }

func (h *host) write(name, text string) {
	h.zfs.Unsynced[dataset(name)] = h.zfs.Read(dataset(name))
	if h.Pool.VolumeBytes(dataset(name)) > 0 {
		h.WriteData(name, iscsi, text)
	} else {
		h.WriteData(name, nfs, text)
	}
}

func (h *host) pool() *pool.Pool { return h.Pools().Find("tank") }

func (h *host) volume(name string) *record.Volume {
	h.T.Helper()
	_, v, err := h.Pools().Load(h.T.Context(), volume.ID{Pool: "tank", Component: name}, pool.AnyState)
	rig.Must(h.T, err)
	return v
}

func silent(admin.Progress) {}

func named(names ...string) Scope { return Scope{Selection: catalog.Selection{Names: names}} }

// answer is the result of a command, with its error among the failures.
type answer struct {
	Result
	t *testing.T
}

func (h *host) answer(r Result, err error) answer {
	r.fail(err)
	return answer{r, h.T}
}

func (a answer) ok() answer {
	if a.t.Helper(); len(a.Failures) > 0 {
		a.t.Fatalf("the command failed: %q", a.Failures)
	}
	return a
}

func (a answer) fails(words string) answer {
	a.t.Helper()
	wantText(a.t, "the failure", strings.Join(a.Failures, "\n"), words)
	return a
}

func (a answer) warns(words string) answer {
	a.t.Helper()
	wantText(a.t, "the warning", strings.Join(a.Warnings, "\n"), words)
	return a
}

// wantText checks that a text contains the words. Without words, the text must be empty.
func wantText(t *testing.T, what, text, words string) {
	if t.Helper(); !strings.Contains(text, words) || words == "" && text != "" {
		t.Fatalf("%s is %q, want %q", what, text, words)
	}
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	if t.Helper(); got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// run backs up volumes a minute later.
func (h *host) run(names ...string) answer {
	h.now = h.now.Add(time.Minute)
	return h.answer(h.backups.BackUp(h.T.Context(), named(names...), silent))
}

// step moves the clock, lists the volumes like a reconcile, and runs the schedule once.
func (h *host) step(d time.Duration) {
	h.now = h.now.Add(d)
	_, err := h.pool().ListVolumes(h.T.Context())
	rig.Must(h.T, err)
	_ = h.backups.recordOnce(h.T.Context(), h.schedule.target) // the tests read the failure from the status
	h.schedule.step(h.T.Context())
	h.schedule.background.Wait()
}

func (h *host) list(names ...string) answer {
	return h.answer(h.backups.List(h.T.Context(), named(names...), silent))
}

func (h *host) verify() answer {
	return h.answer(h.backups.Verify(h.T.Context(), VerifyRequest{}, silent))
}

func (h *host) restore(req RestoreRequest) answer {
	return h.answer(h.backups.Restore(h.T.Context(), req, silent))
}

// beside returns a request to restore a volume as the claim shop/copy.
func beside(name string) RestoreRequest {
	return RestoreRequest{Scope: named(name), Options: restore.Options{As: "copy"}}
}

// forget plans and confirms a removal, like the command.
func (h *host) forget(s *Service, req ForgetRequest) answer {
	plan, err := s.Forget(h.T.Context(), req, silent)
	if err != nil {
		return h.answer(plan, err)
	}
	for _, b := range plan.Backups {
		req.Confirmed = append(req.Confirmed, b.ID)
	}
	req.Apply = true
	return h.answer(s.Forget(h.T.Context(), req, silent))
}

// saved returns the text of each backup as another machine finds it. A damaged one has "!", and an unreadable one "?".
func (h *host) saved(names ...string) string {
	h.T.Helper()
	var texts []string
	for _, b := range h.answer(h.machine().List(h.T.Context(), named(names...), silent)).ok().Backups {
		stored, _ := h.repo.Get(b.Data)
		text := stored.Content
		if _, err := h.repo.Read(b.Data); b.Damaged {
			text += "!"
		} else if err != nil {
			text += "?"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, " ")
}

func (h *host) wantSaved(want string) {
	h.T.Helper()
	wantEqual(h.T, "the backups", h.saved(), want)
}

// wantRestored checks the texts of the volumes of a restore.
func (h *host) wantRestored(a answer, want string) {
	h.T.Helper()
	var texts []string
	for _, b := range a.Backups {
		texts = append(texts, h.zfs.Read(dataset(b.Restored.Name)))
	}
	wantEqual(h.T, fmt.Sprint("the restored volumes after the failures ", a.Failures), strings.Join(texts, " "), want)
}

func (h *host) wantCalls(verb string, want int) {
	h.T.Helper()
	wantEqual(h.T, "commands to "+verb, h.repo.Count(verb), want)
}

func (h *host) wantStatus(failure, retention, damage string) {
	h.T.Helper()
	s := h.backups.Status()[0]
	wantText(h.T, "the target's failure", s.Failure, failure)
	wantText(h.T, "the failure of retention", s.RetentionFailure, retention)
	wantText(h.T, "the damage", s.Damage, damage)
}

// wantTidy checks that no temporary dataset exists, and that the repository has only what its backups need.
func (h *host) wantTidy() {
	h.T.Helper()
	for _, name := range h.Pool.Names() {
		if strings.Contains(name, record.BackupPrefix) || strings.Contains(name, record.RestorePrefix) {
			h.T.Fatalf("%s is left", name)
		}
	}
	needed := map[string]bool{}
	for _, b := range h.list().ok().warns("").Backups {
		needed[b.Data] = true
	}
	wantEqual(h.T, "snapshots with data", len(h.repo.Tagged(catalog.DataTag)), len(needed))
}
