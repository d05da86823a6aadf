package backup

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

const fromBackup = "from its backup"

func claim(name, protocol string, pairs ...string) provision.CreateRequest {
	r := rig.Sized(claims.Request(name, protocol, append([]string{"backup", "offsite"}, pairs...)...), testSize, 0)
	if protocol == iscsi {
		r.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	}
	return r
}

func (h *host) cluster(name string) *claims.Cluster {
	c := &claims.Cluster{T: h.T, Name: name}
	c.Connect(h.Env, h.backups, time.Minute)
	return c
}

// backUpClaim returns a cluster whose volume pvc-1 has a backup with the text "orders".
func (h *host) backUpClaim(protocol string, pairs ...string) *claims.Cluster {
	c := h.cluster("first")
	c.Bind(claim("pvc-1", protocol, pairs...), "")
	h.write("pvc-1", "orders")
	h.run().ok()
	return c
}

// rebuilt returns a new host and cluster, which have only the result of backUpClaim.
func rebuilt(t *testing.T) (*host, *claims.Cluster) {
	h := newHost(t)
	h.backUpClaim(nfs)
	h = h.replacement()
	return h, h.cluster("second")
}

// wantOnly checks the name and the text of the host's only volume.
func (h *host) wantOnly(name, text string) {
	h.T.Helper()
	h.WantDatasets(name)
	wantEqual(h.T, "the text of "+name, h.zfs.Read(dataset(name)), text)
}

func TestClaimGetsItsNewestBackupAfterEachLoss(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h, text := newHost(t, rig.WithKMS(t)), "orders"
		h.backUpClaim(protocol, "encryption", "on")
		for i, name := range []string{"pvc-2", "pvc-3"} {
			h = h.replacement(rig.WithKMS(t))
			c, r := h.cluster("cluster of "+name), rig.Sized(claim(name, protocol), int64(2-i)*testSize, 0)
			for range 2 {
				wantEqual(t, "the size", c.Bind(r, fromBackup).CapacityBytes, 2*testSize)
			}
			h.wantOnly(name, text)
			h.WantKeyLoaded(name, true)
			text = name
			h.write(name, text)
			h.step(day)
		}
	})
}

func TestBackupsContinueAfterARebind(t *testing.T) {
	h := newHost(t)
	c := h.backUpClaim(nfs)
	h.write("pvc-1", "newer")
	h.DeleteAll("pvc-1")
	h.repo.Fail("list", restic.ErrStalled)
	c.Bind(claim("pvc-2", nfs), "from the trash")
	clear(h.repo.Hooks)
	h.step(day)
	wantEqual(t, "the series", h.saved(h.volume("pvc-2").UUID), "orders newer")
	h.wantTidy()
}

func TestRebindInterruptsABackup(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		c, result := h.backUpClaim(protocol), make(chan error, 1)
		h.write("pvc-1", "newer")
		h.repo.During("read", func(ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			go func() {
				defer cancel()
				_, err := c.Try(claim("pvc-2", protocol))
				result <- err
			}()
			<-ctx.Done()
			return ctx.Err()
		})
		h.run().fails("interrupted by a rebind")
		rig.Must(t, <-result)
		h.restart()
		h.step(day)
		h.wantSaved("orders newer")
		h.wantTidy()
	})
}

func (h *host) evict(name string) {
	h.T.Helper()
	h.DeleteAll(name)
	rig.Must(h.T, h.Pool.Put(rig.Parent, "quota", h.Property(rig.Parent, "used")))
	h.WantTrash()
	h.WantDatasets()
	rig.Must(h.T, h.Pool.Put(rig.Parent, "quota", "none"))
}

func TestEvictedVolumeComesOnlyFromItsOwnBackup(t *testing.T) {
	h := newHost(t)
	c := h.backUpClaim(nfs)
	h.evict("pvc-1")
	c.Bind(claim("pvc-2", nfs), fromBackup+" of "+h.now.Format(time.RFC3339))
	h.wantOnly("pvc-2", "orders")
	h.evict("pvc-2")
	c.WantPending(claim("pvc-3", nfs), "destroyed early")
	c.Annotation = h.list().ok().Backups[0].UUID
	c.Bind(claim("pvc-3", nfs), fromBackup)
	h.wantOnly("pvc-3", "orders")
}

func TestSilentRepositoryGivesNoEmptyVolume(t *testing.T) {
	h, c := rebuilt(t)
	withoutTarget := claim("pvc-2", nfs)
	delete(withoutTarget.Parameters, "backup")
	for _, cause := range []error{restic.ErrNoRepository, restic.ErrWrongPassword, restic.ErrStalled, fault.New(fault.NotFound, "the Secret is missing")} {
		for _, verb := range []string{"list", "dump", "restore"} {
			h.connect() // the service caches receipts
			h.repo.Fail(verb, cause)
			h.cluster("second").WantPending(claim("pvc-2", nfs), cause.Error())
			h.cluster("second").WantPending(withoutTarget, cause.Error())
			h.WantDatasets()
			clear(h.repo.Hooks)
		}
	}
	c.WantPending(claim("pvc-2", nfs, "backup", "removed"), "no host has the backup target")
	c.Bind(withoutTarget, fromBackup)
	h.wantOnly("pvc-2", "orders")
}

func TestDataWithoutAReceiptGivesNoEmptyVolume(t *testing.T) {
	h, c := rebuilt(t)
	rig.Must(t, h.repo.Forget(t.Context(), h.repo.Tagged(catalog.ReceiptTag)))
	c.WantPending(claim("pvc-2", nfs), "without a receipt")
	c.Bind(claim("pvc-3", nfs, namespaceKey, "other"), "")
}

func TestClaimSkipsDamagedBackups(t *testing.T) {
	h := newHost(t)
	h.backUpClaim(nfs)
	sound := h.now.Format(time.RFC3339)
	h.write("pvc-1", "newer")
	h.step(day)
	h.repo.Rotten["newer"] = true
	h.verify()
	h = h.replacement()
	h.cluster("second").Bind(claim("pvc-2", nfs), fromBackup+" of "+sound)
	h.wantOnly("pvc-2", "orders")
	h = h.replacement()
	h.repo.Rotten["orders"] = true
	h.verify()
	h.cluster("third").WantPending(claim("pvc-3", nfs), "are damaged")
	h.WantDatasets()
}

func TestBackupThatDoesNotFitIsNotRestored(t *testing.T) {
	h, c := rebuilt(t)
	c.WantPending(claim("pvc-2", iscsi), "uses nfs instead of iscsi")
	c.Bind(claim("pvc-3", nfs, namespaceKey, "other"), "")
	claims.ExceedQuota(h.Env, "pvc-3")
	_, err := c.Try(claim("pvc-2", nfs))
	rig.WantKind(t, err, fault.Exhausted, "free up space")
	h.wantCalls("restore", 0)
	h.wantOnly("pvc-3", "")
}

func TestClaimTakesAVolumeThatACommandHasRestored(t *testing.T) {
	h := newHost(t)
	c := h.backUpClaim(nfs)
	h.evict("pvc-1")
	h.restore(RestoreRequest{Scope: named(h.list().ok().Backups[0].UUID)}).ok()
	c.Bind(claim("pvc-2", nfs), fromBackup)
	h.wantOnly("pvc-2", "orders")
	h.wantCalls("restore", 1)
}

func TestEmptyVolumeLeavesTheEarlierBackups(t *testing.T) {
	h, c := rebuilt(t)
	earlier := h.list().ok().Backups[0].UUID
	c.Annotation = volume.RebindEmpty
	c.Bind(claim("pvc-2", nfs, "backups", "daily=1"), "an empty volume")
	h.step(day)
	h.step(day)
	h = h.replacement()
	c = h.cluster("third")
	c.Annotation = earlier
	c.Bind(claim("pvc-3", nfs), fromBackup)
	h.wantOnly("pvc-3", "orders")
}

func TestSearchAndRestoreOutliveTheirCalls(t *testing.T) {
	for _, restarts := range []int{0, 1} {
		h, c := rebuilt(t)
		r, stop := claim("pvc-2", nfs), c.Connect(h.Env, h.backups, time.Millisecond)
		_, answer := h.repo.Stall("list")
		isRestoring, finish := h.repo.Stall("restore")
		c.WantPending(r, "has not answered yet")
		answer()
		poll.Until(t, "the restore", func() bool {
			c.WantPending(r)
			return isRestoring()
		})
		c.WantPending(r, "restore")
		if restarts > 0 {
			stop()
			c.WantPending(r, "is stopping")
			h.restart()
			stop = c.Connect(h.Env, h.backups, time.Minute)
		}
		finish()
		poll.Retry(t, "the volume", func() error {
			_, err := c.Try(r)
			return err
		})
		stop()
		wantText(t, "the event", c.Event, fromBackup)
		h.wantOnly("pvc-2", "orders")
		h.wantCalls("restore", 1+restarts)
	}
}

func TestRestoredVolumeIsNotJudgedBeforeItsBookmark(t *testing.T) {
	h, c := rebuilt(t)
	var early error
	h.zfs.BeforeBookmark = func(dataset string) {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, early = h.backups.IsIntact(ctx, volume.ID{Pool: "tank", Component: path.Base(dataset)})
	}
	c.Bind(claim("pvc-2", nfs), fromBackup)
	wantText(t, "the early answer", fmt.Sprint(early), "cannot wait for the restore")
	h.wantOnly("pvc-2", "orders")
}

func TestInterruptedRebindFromABackup(t *testing.T) {
	atEachStep(t, func(h *host) {
		h.backUpClaim(nfs)
		h.evict("pvc-1")
	}, func(h *host) answer {
		_, err := h.cluster("first").Try(claim("pvc-2", nfs))
		wantEqual(h.T, fmt.Sprint(err, " is final"), fault.IsFinal(err), false)
		return h.answer(Result{}, err)
	}, func(h *host, _ answer) {
		h.cluster("first").Bind(claim("pvc-2", nfs), fromBackup)
		h.step(day)
		// If the bookmark has failed, the copy may have been written, so the rebind keeps its state.
		history, err := h.Pool.History(h.T.Context(), rig.Parent)
		rig.Must(h.T, err)
		hasBookmark := slices.ContainsFunc(history, func(d zfs.Dataset) bool { return strings.HasSuffix(d.Name, "#"+record.RestoredBookmark) })
		for _, name := range h.Pool.Names() {
			if !hasBookmark && strings.Contains(name, "pvc-2@tarn-auto.") {
				rig.Must(h.T, h.Pool.Destroy(h.T.Context(), name))
			}
		}
		h.wantOnly("pvc-2", "orders")
	})
}

// The tests below send orders that are out of date when they reach the host.

func (h *host) orderFor(c *claims.Cluster, name string) reassign.Order {
	a, err := c.Host.Ask(h.T.Context(), source.Query{Search: source.Backups, WithUnsaved: true, Pool: "tank", Cluster: c.Name, Owner: volume.Owner{Namespace: "shop", Claim: "data", Volume: name}})
	rig.Must(h.T, err)
	newest := slices.MaxFunc(a.Candidates, func(a, b reassign.Candidate) int { return a.Time.Compare(b.Time) })
	return reassign.Order{Cluster: c.Name, IsChecked: true, Turn: 1, Replaces: []string{newest.UUID}, Take: &newest}
}

func TestARouterBeforeVersion060GetsNoBackups(t *testing.T) {
	c := newHost(t).backUpClaim(nfs)
	_, err := c.Host.Ask(t.Context(), source.Query{Search: source.Backups, Pool: "tank", Cluster: c.Name, Owner: volume.Owner{Namespace: "shop", Claim: "data"}})
	rig.WantKind(t, err, fault.Unavailable, "older than version 0.6.0")
}

func TestALaterClaimGetsNoResultOfAnEarlierSearch(t *testing.T) {
	h := newHost(t)
	c := h.backUpClaim(nfs)
	c.Connect(h.Env, h.backups, 10*time.Millisecond)
	_, answer := h.repo.Stall("list")
	ask := func(name string) (source.Answer, error) {
		return c.Host.Ask(t.Context(), source.Query{Search: source.Backups, WithUnsaved: true, Pool: "tank", Cluster: c.Name, Owner: volume.Owner{Namespace: "shop", Claim: "data", Volume: name}})
	}
	_, err := ask("pvc-2")
	rig.WantKind(t, err, fault.Unavailable, "has not answered yet")
	answer()
	poll.Retry(t, "the late answer", func() error { _, err := ask("pvc-2"); return err })
	h.write("pvc-1", "newer")
	h.run().ok()
	var a source.Answer
	poll.Retry(t, "the next answer", func() (err error) { a, err = ask("pvc-3"); return err })
	wantEqual(t, "the time of the backup", a.Candidates[0].Time, h.now)
}

func TestAnOrderGetsNoRestoreOfAnotherBackup(t *testing.T) {
	h, c := rebuilt(t)
	order := h.orderFor(c, "pvc-2")
	c.Connect(h.Env, h.backups, 10*time.Millisecond)
	_, finish := h.repo.Stall("restore")
	_, err := c.Host.Create(t.Context(), claim("pvc-2", nfs), order)
	rig.WantKind(t, err, fault.Unavailable, "restore")
	finish()
	other := *order.Take
	other.UUID = volume.NewUUID()
	order.Take = &other
	poll.Until(t, "the end of the restore", func() bool {
		_, err = c.Host.Create(t.Context(), claim("pvc-2", nfs), order)
		return fault.Kind(err) != fault.Unavailable
	})
	rig.WantKind(t, err, fault.Aborted, "an earlier restore")
}

func TestALateOrderRestoresNothingBesideANewVolume(t *testing.T) {
	h, c := rebuilt(t)
	order := h.orderFor(c, "pvc-2")
	c.Annotation = volume.RebindEmpty
	c.Bind(claim("pvc-3", nfs), "an empty volume")
	_, err := c.Host.Create(t.Context(), claim("pvc-2", nfs), order)
	wantText(t, "the error", fmt.Sprint(err), "have just changed")
	h.wantCalls("restore", 0)
}

func TestAnOrderGetsNoOlderBackupThanItNames(t *testing.T) {
	h, c := rebuilt(t)
	order := h.orderFor(c, "pvc-2")
	order.Take.Time = order.Take.Time.Add(time.Hour) // another host has another repository under the same name
	_, err := c.Host.Create(t.Context(), claim("pvc-2", nfs), order)
	rig.WantKind(t, err, fault.Exhausted, "of another host")
	h.WantDatasets()
}

func TestTheListHasTheIDFromARebind(t *testing.T) {
	h := newHost(t)
	c := h.backUpClaim(nfs)
	wantEqual(t, "the ID before the rebind", h.list().ok().Backups[0].CurrentVolume, "")
	h.DeleteAll("pvc-1")
	c.Bind(claim("pvc-2", nfs), "from the trash")
	_, err := h.backups.listVolumes(t.Context())
	rig.Must(t, err)
	rig.Must(t, h.backups.recordOnce(t.Context(), h.backups.targets[0]))
	wantEqual(t, "the ID after the rebind", h.list().ok().Backups[0].CurrentVolume, "tank/pvc-2")
}
