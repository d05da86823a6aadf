package backup

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/lineage"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/claims"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAnAnnotationFromGitCountsOnlyInItsFirstCluster(t *testing.T) {
	h := newHost(t)
	first := h.cluster("first")
	first.Annotation = volume.RebindEmpty
	first.Bind(claim("pvc-1", nfs), "")
	h.write("pvc-1", "orders")
	h.run().ok()

	h = h.replacement()
	second := h.cluster("second")
	second.Annotation = " Empty"
	second.WantPending(claim("pvc-2", nfs), "left from an earlier cluster (first)", "kubectl tarn choose shop/data --keep")
	second.IsAnswered = true
	second.Bind(claim("pvc-2", nfs), "the claim has an empty volume")
}

// forked returns a new host and cluster. Two earlier clusters without an installation's name have backups of the claim, with their names as its text.
func forked(t *testing.T) (*host, *claims.Cluster) {
	h := newHost(t)
	h.backups.targets[0].Installation = ""
	for _, name := range []string{"first", "second"} {
		h.cluster(name).Bind(claim("pvc-"+name, nfs, "rebind", "false"), "")
		rig.Must(t, h.Modify(t.Context(), "tank/pvc-"+name, map[string]string{"rebind": "true"}))
		h.write("pvc-"+name, name)
		h.run().ok()
		h = h.replacement()
		h.backups.targets[0].Installation = ""
	}
	return h, h.cluster("third")
}

func TestAnAnswerNamesTheClusterToContinue(t *testing.T) {
	h, c := forked(t)
	c.WantPending(claim("pvc-3", nfs), "2 earlier volumes", "installation first", "installation second")
	c.Annotation = "from:fourth"
	c.WantPending(claim("pvc-3", nfs), volume.RefusedAnswer, "only has data from elsewhere")
	c.Annotation = "from:first"
	c.Bind(claim("pvc-3", nfs), fromBackup)
	h.wantOnly("pvc-3", "first")
}

func TestAnExplanationHasTheReasonsAndChangesNothing(t *testing.T) {
	h := newHost(t)
	c := h.backUpClaim(nfs)
	h.DeleteAll("pvc-1")
	c.Annotation = volume.RebindEmpty
	c.Bind(claim("pvc-2", nfs), "empty volume")
	h.DeleteAll("pvc-2")
	e, err := c.Binder("").Explain(t.Context(), volume.Owner{Namespace: "shop", Claim: "data"})
	rig.Must(t, err)
	if !strings.Contains(e.Decision, "tank/pvc-2, in the trash") || len(e.Volumes) != 2 || e.Volumes[1].Rule != lineage.Replaced || !strings.Contains(e.Volumes[1].Reason, e.Volumes[0].UUID) {
		t.Fatalf("got %+v", e)
	}
	all, err := h.Registry().Find(t.Context(), "tank", volume.Owner{Namespace: "shop", Claim: "data"}, false, reassign.HoldNone)
	rig.Must(t, err)
	for _, found := range all {
		if mark := h.Property(found.Dataset, volume.PropDeleted); found.UUID == e.Volumes[0].UUID && strings.Contains(mark, "claimed") {
			t.Errorf("the explanation has held the volume: %s", mark)
		}
	}
}

func TestAClaimWithoutRebindIsWarnedOfAnEarlierClustersBackup(t *testing.T) {
	for cluster, wantsWarning := range map[string]bool{"first": false, "second": true} {
		synctest.Test(t, func(t *testing.T) {
			h, c := rebuilt(t)
			c.Name = cluster
			binder, req := c.Binder("pvc-2"), claim("pvc-2", nfs, "rebind", "false")
			rig.Must(t, binder.Create(t.Context(), req, func(order reassign.Order, _ map[string]string) error {
				_, err := c.Host.Create(t.Context(), req, order)
				return err
			}))
			h.wantOnly("pvc-2", "")
			ctx, cancel := context.WithCancel(t.Context())
			var work sync.WaitGroup
			work.Go(func() { binder.Run(ctx) })
			synctest.Wait()
			cancel()
			work.Wait()
			if strings.Contains(c.Event, "tarn backup restore") != wantsWarning {
				t.Errorf("cluster %s has the events %q", cluster, c.Event)
			}
		})
	}
}

func TestTheBackupAheadOfAPromotedVolumeStaysUntilTheUserChooses(t *testing.T) {
	h := newHost(t)
	h.create("a", nfs, "backups", "daily=1")
	h.write("a", "a1")
	h.run().ok()
	onStandby := h.Property(dataset("a"), volume.PropBackup)
	h.write("a", "a2")
	ahead := h.run().ok().Backups[0].Time
	rig.Must(t, h.Pool.Put(dataset("a"), volume.PropBackup, onStandby))
	h.pool().SetRole(record.Role{Revision: 1, Lineage: record.Lineage{Generation: 1}})
	isListedAfterMonths := func() bool {
		for range 2 {
			h.now = h.now.Add(40 * 24 * time.Hour)
			rig.Must(t, h.Reconcile(t.Context()))
			h.pool().SetRole(record.Role{Revision: 1, Lineage: record.Lineage{Generation: 1}})
			h.run().ok()
		}
		c, err := h.backups.Catalog(t.Context(), "offsite")
		rig.Must(t, err)
		series := c.Of(h.volume("a").UUID)
		isAhead := func(e catalog.Entry) bool { return e.Time.Equal(ahead) }
		return slices.ContainsFunc(series, isAhead) && !slices.ContainsFunc(series.Expired(), isAhead)
	}
	h.run().ok()
	if !isListedAfterMonths() || !h.volume("a").BackupAhead().Equal(ahead) {
		t.Errorf("the backup of %s expires, or the volume names %s", ahead, h.volume("a").BackupAhead())
	}
	rig.Must(t, h.Pool.Inherit(t.Context(), dataset("a"), volume.PropBackup))
	if isListedAfterMonths() || !h.volume("a").BackupAhead().IsZero() {
		t.Error("the backup or its problem outlasts the user's choice")
	}
}

func TestAnUpgradeRecordsAnIdleVolumeThatARebindHasRestored(t *testing.T) {
	h := newHost(t)
	h.cluster("first").Bind(claim("pvc-1", nfs), "")
	h.write("pvc-1", "old")
	h.run().ok()
	h = h.replacement()
	h.cluster("second").Bind(claim("pvc-2", nfs), fromBackup)
	rig.Must(t, h.Pool.Inherit(t.Context(), dataset("pvc-2"), volume.PropChoice))
	h.write("pvc-2", "new")
	h.restart()
	h.run().ok()
	rig.Must(t, h.backups.recordOnce(t.Context(), h.backups.targets[0]))

	h = h.replacement()
	h.cluster("third").Bind(claim("pvc-3", nfs), fromBackup)
	h.wantOnly("pvc-3", "new")
}
