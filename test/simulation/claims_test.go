package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	errkind "github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// This file does to claims what Kubernetes and a user do.

const (
	claimBytes = 2 * rig.MiB
	writeBytes = 8 << 10
	// maxTries exceeds the retries and remedies that any claim needs.
	maxTries = 12
)

func silent(admin.Progress) {}

func (s *site) request(c *claim) provision.CreateRequest {
	name := "pvc-" + s.cluster.claims[c.name].uid
	req := rig.Sized(rig.OwnedBy(c.name, "shop", name), claimBytes+c.extraBytes, 0)
	req.Name = name
	maps.Copy(req.Parameters, map[string]string{
		"rebind": fmt.Sprint(!s.lacksRebind), "keepDeleted": "7d", "snapshots": "daily=2", "backup": s.target, "backups": fmt.Sprint("last=", keptBackups, ",daily=", keptDays),
	})
	if c.name == "disk" {
		req.Parameters["protocol"] = volume.ISCSI
	}
	return req
}

// provision sends one CreateVolume through the router, which puts a new volume into the last pool.
func (s *site) provision(c *claim) error {
	req := s.request(c)
	return s.binder.Create(s.ctx(), req, func(order reassign.Order, _ map[string]string) error {
		h := s.hosts[len(s.hosts)-1]
		if order.Take != nil && order.Take.Place != record.InBackup {
			h = s.hostOf(order.Take.Volume)
		}
		v, err := h.source.Create(s.ctx(), req, order)
		if err == nil {
			s.cluster.bind(s.cluster.claims[c.name], req.Name, v.ID)
		}
		return err
	})
}

// apply creates a claim, follows the remedies until it is bound, and judges its data.
func (s *site) apply(c *claim, annotation string) {
	s.create(c, &claimObject{uid: s.newName("uid"), annotation: annotation})
}

func (s *site) create(c *claim, o *claimObject) {
	before := s.datasets()
	s.cluster.claims[c.name] = o
	best := s.survivorOf(c.uuid)
	for try := 1; ; try++ {
		err := s.retried(func() error { return s.provision(c) })
		if err == nil {
			break
		}
		s.note("%s waits: %v", c.name, err)
		s.require(try < maxTries, uselessRemedy, "%s stays pending", c.name)
		s.followRemedy(c, best, err)
	}
	d := s.volumeOf(c)
	s.note("%s gets %q in %.8s. %s", c.name, d.data, d.UUID, strings.TrimSpace(o.events))
	switch {
	case o.annotation == "", o.isLeftover:
		s.judgeData(c, best, d.data, o)
		s.hasInherited = s.hasInherited || best.exists && c.cluster == s.lostCluster && o.annotation == ""
	case o.annotation == volume.RebindEmpty:
		s.require(d.data == "", wrongData, "%s has %q instead of no data", c.name, d.data)
		c.hasUnrelatedVolumes = c.hasUnrelatedVolumes || c.uuid != "" && c.cluster != s.cluster.id
	default:
		s.require(slices.Contains(s.states[o.annotation], d.data), wrongData, "%s has %q, which the annotation's volume never had", c.name, d.data)
	}
	s.require(len(d.Nodes()) == 0, twoWriters, "the new volume of %s is still published to %s", c.name, d.Nodes())
	s.endPods(func(p *pod) bool { return p.uuid == d.UUID }) // those of a lost cluster
	s.checkSavepoint(d, before[d.UUID].Volume != nil)
	s.use(c, d)
}

// checkSavepoint follows a rebind. A volume that the rebind itself has restored needs no snapshot.
func (s *site) checkSavepoint(d dataset, hasExisted bool) {
	savepoint := d.Saving().Savepoint
	if savepoint.At.IsZero() {
		return
	}
	s.require(hasExisted, leak, "the restored volume %s has a snapshot that equals its backup", d.ID)
	s.promise(d.UUID, savepoint.Name())
}

var releasedPV = regexp.MustCompile("`kubectl delete pv ([^`]+)`")

// followRemedy does what the error of a pending claim advises.
func (s *site) followRemedy(c *claim, best survivor, err error) {
	text, o := err.Error(), s.cluster.claims[c.name]
	switch {
	case errors.Is(err, errkind.Aborted), strings.Contains(text, "being restored"), strings.Contains(text, "about to begin"):
		time.Sleep(time.Second)
	case s.isOffline && strings.Contains(text, errOutage.Error()):
		s.setOffline(false)
	case releasedPV.MatchString(text):
		delete(s.cluster.pvs, releasedPV.FindStringSubmatch(text)[1])
	case strings.Contains(text, "is lost, run `tarn recover`") && s.recover() > 0:
	case strings.Contains(text, "is left from an earlier cluster") && o.isLeftover:
		o.annotation, o.isLeftover = "", false
	case strings.Contains(text, "is left from an earlier cluster") && !o.isAnswered:
		o.isAnswered = true
	default:
		s.require(o.annotation == "", uselessRemedy, "%s has the annotation %s: %v", c.name, o.annotation, err)
		s.require(s.hasFork(c, best), needlessWait, "%s: %v", c.name, err)
		if isBorrowed := best.exists && strings.Contains(text, c.uuid); isBorrowed { // it stands for the backup that it was made from
			best.uuid = c.uuid
		}
		s.require(strings.Contains(text, best.uuid) || c.isUnknowable() || s.mayBeSucceeded(), unofferedData, "%s needs %s: %v", c.name, best.uuid, err)
		o.annotation, o.isAnswered = cmp.Or(best.uuid, volume.RebindEmpty), true
		s.note("%s is annotated with %.8s", c.name, o.annotation)
	}
}

// recover runs `tarn recover` for all earlier clusters, and returns the number of their volumes.
func (s *site) recover() int {
	var all rebind.Selection
	plan, err := s.binder.Plan(s.ctx(), all)
	s.must(err)
	if plan.Refusal != "" {
		for _, l := range plan.Volumes {
			all.Clusters = append(all.Clusters, l.Cluster())
		}
	}
	s.must(s.retried(func() error {
		done, err := s.binder.Recover(s.ctx(), plan.Confirm(all), silent)
		return cmp.Or(err, failure(done.Failures))
	}))
	s.note("%d volumes are recovered", len(plan.Volumes))
	return len(plan.Volumes)
}

func failure(texts []string) error {
	if len(texts) == 0 {
		return nil
	}
	return errors.New(strings.Join(texts, "; "))
}

// bindByHand creates a claim with a PersistentVolume for an existing volume, and starts a pod.
func (s *site) bindByHand(c *claim, id string) {
	o := &claimObject{uid: s.newName("uid")}
	s.cluster.claims[c.name] = o
	s.cluster.bind(o, s.newName("pv"), id)
	s.use(c, s.volumeOf(c))
	s.startPod(c)
}

// write replaces the claim's data with a new word, which starts with the site's name.
func (s *site) write(c *claim) {
	s.connectedPod(c)
	d := s.volumeOf(c)
	s.audit(s) // the ledger must have the volume's first state
	c.data = s.newName(s.name)
	s.must(d.host.Pool.Write(d.name(), writeBytes))
	if disk := d.host.Disk(zvoldev.Link(d.name())); disk != nil {
		disk.Write([]byte(c.data))
	} else {
		s.must(os.WriteFile(filepath.Join(d.host.Pool.Content(d.name()), "data"), []byte(c.data), 0o644))
	}
	s.note("%s has %q", c.name, c.data)
}

// release deletes a claim, and retains its PersistentVolume.
func (s *site) release(c *claim) kube.PV {
	s.stopPod(c)
	return s.cluster.release(c.name)
}

// reclaim deletes a released PersistentVolume with its volume.
func (s *site) reclaim(pv kube.PV) {
	d, exists := s.live(pv.VolumeID)
	s.must(s.retried(func() error {
		return errkind.IgnoreNotFound(s.hostOf(pv.VolumeID).DeleteFor(s.ctx(), pv.VolumeID, s.cluster.id))
	}))
	delete(s.cluster.pvs, pv.Name)
	if exists {
		s.promise(d.UUID, "")
		s.releasePromises(func(p promised, _ time.Time) bool { return p.uuid == d.UUID && p.snapshot != "" })
	}
}

func (s *site) deleteClaim(c *claim) { s.reclaim(s.release(c)) }

// rollBack returns to the oldest scheduled snapshot that Tarn accepts, if there is one.
func (s *site) rollBack(c *claim) {
	d := s.volumeOf(c)
	s.stopPod(c)
	for _, name := range slices.DeleteFunc(d.host.snapshotsOf(d.name()), func(name string) bool { return !record.IsScheduled(name) }) {
		proposal, err := d.host.Reverter().Plan(s.ctx(), rollback.Target{VolumeID: d.ID.String(), Snapshot: name})
		if err == nil {
			_, err = d.host.Reverter().Apply(s.ctx(), proposal.Plan.Request(true))
		}
		if err != nil && strings.Contains(err.Error(), "before the first mkfs") {
			continue
		}
		s.must(err)
		s.releasePromises(func(p promised, _ time.Time) bool { return p.uuid == d.UUID && p.snapshot != "" })
		c.data = s.volumeOf(c).data
		s.require(slices.Contains(s.states[d.UUID], c.data), wrongData, "the rollback gives %s %q, which it never had", c.name, c.data)
		return
	}
}
