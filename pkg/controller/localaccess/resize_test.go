package localaccess_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

const oldKernel = "6.1.0-50-amd64"

func (h *host) expand(bytes int64) error {
	_, _, err := h.Expand(h.T.Context(), provision.ExpandRequest{VolumeID: volumeID, Size: volume.Range{RequiredBytes: bytes}})
	return err
}

func TestAMountedDiskGrowsOnlyFromLinux67(t *testing.T) {
	for release, isSafe := range map[string]bool{
		"5.14.0-611.5.1.el9_7.x86_64": false, oldKernel: false, "6.6.99": false, "unknown": false,
		"6.7.0": true, "6.12.117+deb13-amd64": true, "7.0-rc1": true,
	} {
		t.Run(release, func(t *testing.T) {
			h := newHost(t)
			h.kernel = release
			h.startPod(volume.ISCSI)
			rig.Must(t, h.expand(rig.GiB)) // a retry of an earlier expansion changes no size
			if !isSafe {
				rig.WantKind(t, h.expand(2*rig.GiB), fault.Precondition, release, "stop its pods")
				if size := h.Property(dataset, "volsize"); size != fmt.Sprint(rig.GiB) {
					t.Errorf("the disk has %s bytes", size)
				}
				clear(h.pods)
				h.unpublish()
			}
			rig.Must(t, h.expand(2*rig.GiB))
		})
	}
}

func TestADiskWithOnlyAGrantDoesNotGrow(t *testing.T) {
	h := newHost(t)
	h.startPod(volume.ISCSI)
	rig.Must(t, h.Pool.Inherit(t.Context(), dataset, record.PublicationName("worker-a")))
	rig.WantKind(t, h.expand(2*rig.GiB), fault.Precondition, "stop its pods")
}

func TestADiskWithAnyMountedFilesystemDoesNotGrow(t *testing.T) {
	h := newHost(t)
	raw := rig.To(h.create(volume.ISCSI), rig.NodeA)
	raw.Capability.Type, h.mounted = volume.Block, dataset
	rig.WantKind(t, h.expand(2*rig.GiB), fault.Precondition, "a filesystem is mounted")
	h.MustPublish(raw)
	rig.WantKind(t, h.expand(2*rig.GiB), fault.Precondition, "a filesystem is mounted")
	h.kernel = "6.7.0"
	rig.Must(t, h.expand(2*rig.GiB))
}

func TestOtherVolumesGrowOnAnOldKernel(t *testing.T) {
	for name, start := range map[string]func(*host){
		"dataset": func(h *host) { h.startPod(volume.NFS) },
		"network": func(h *host) { h.MustPublish(rig.To(h.create(volume.ISCSI), rig.NodeB)) },
		"raw block": func(h *host) {
			r := rig.To(h.create(volume.ISCSI), rig.NodeA)
			r.Capability.Type = volume.Block
			h.MustPublish(r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			start(h)
			rig.Must(t, h.expand(2*rig.GiB))
		})
	}
}

// fullPool refuses all settings once it is full, and counts those that would set the size of a zvol.
type fullPool struct {
	pool.ZFS
	isFull atomic.Bool
	sizes  atomic.Int32
}

func (p *fullPool) SetAll(ctx context.Context, name string, list []zfs.Setting) error {
	if !p.isFull.Load() {
		return p.ZFS.SetAll(ctx, name, list)
	}
	if slices.ContainsFunc(list, func(s zfs.Setting) bool { return s.Name == "volsize" || s.Value == "auto" }) {
		p.sizes.Add(1)
	}
	return zfs.ErrNoSpace
}

func TestTheRepairOfAReservationSetsNoSizeUnderAPod(t *testing.T) {
	for name, repair := range map[string]func(*host, provision.CreateRequest) error{
		"expansion": func(h *host, _ provision.CreateRequest) error {
			rig.WantKind(h.T, h.expand(rig.GiB), fault.Precondition, "stop its pods")
			return nil
		},
		"repeated expansion": func(h *host, _ provision.CreateRequest) error {
			rig.Must(h.T, h.Pool.Put(dataset, "refreservation", fmt.Sprint(rig.GiB)))
			rig.Must(h.T, h.expand(rig.GiB))
			return nil
		},
		"larger claim": func(h *host, _ provision.CreateRequest) error {
			size := fmt.Sprint(2 * rig.GiB)
			rig.Must(h.T, errors.Join(h.Pool.Put(dataset, "volsize", size), h.Pool.Put(dataset, "refreservation", size)))
			return h.expand(2*rig.GiB - 1) // stores only the claim's size
		},
		"clone": func(h *host, r provision.CreateRequest) error {
			_, err := h.Create(h.T.Context(), r)
			rig.WantKind(h.T, err, fault.Unavailable, "stop its pods")
			return nil
		},
		"rollback": func(h *host, _ provision.CreateRequest) error { return h.finishRollback(rig.GiB) },
	} {
		t.Run(name, func(t *testing.T) {
			w := &fullPool{}
			h := newHost(t, func(c *controller.Config) { w.ZFS, c.ZFS = c.ZFS, w })
			r := rig.With(rig.With(rig.Request("near", volume.ISCSI), "localAccess", "true"), "thin", "false")
			r.Source = rig.OfVolume(h.MustCreate(rig.Request("source", volume.ISCSI)).ID)
			h.MustPublish(rig.To(h.MustCreate(r), rig.NodeA))
			rig.Must(t, h.Pool.Put(dataset, "refreservation", "0"))
			w.isFull.Store(true)
			if err := repair(h, r); w.sizes.Load() > 0 {
				t.Errorf("%d commands have set the size: %v", w.sizes.Load(), err)
			}
		})
	}
}

// finishRollback marks a rollback as interrupted, and lets the reconcile restore the size and the reservation.
func (h *host) finishRollback(bytes int64) error {
	mark, err := (&record.RollbackMark{SizeBytes: bytes, ReservedBytes: bytes}).Setting()
	rig.Must(h.T, errors.Join(err, h.Pool.Set(h.T.Context(), dataset, mark)))
	return h.Reconcile(h.T.Context())
}

func TestARollbackGetsItsReservationBackUnderAPod(t *testing.T) {
	h := newHost(t)
	h.startPod(volume.ISCSI)
	rig.Must(t, h.Pool.Put(dataset, "refreservation", "0"))
	rig.Must(t, h.finishRollback(rig.GiB))
	if reserved := h.Property(dataset, "refreservation"); reserved != fmt.Sprint(rig.GiB) {
		t.Errorf("the disk has reserved %s bytes", reserved)
	}
}

func TestAnUnfinishedRollbackSetsNoSizeUnderARawBlockPod(t *testing.T) {
	w := &fullPool{}
	h := newHost(t, func(c *controller.Config) { w.ZFS, c.ZFS = c.ZFS, w })
	r := rig.To(h.create(volume.ISCSI, "thin", "false"), rig.NodeA)
	r.Capability.Type = volume.Block
	h.MustPublish(r)
	rig.Must(t, h.Pool.Put(dataset, "refreservation", "0"))
	w.isFull.Store(true)
	if err := h.finishRollback(rig.GiB); w.sizes.Load() != 0 {
		t.Errorf("%d commands would have set the size: %v", w.sizes.Load(), err)
	}
}

func TestARollbackWaitsForAPodWithOnlyAGrant(t *testing.T) {
	h := newHost(t)
	h.startPod(volume.ISCSI)
	rig.Must(t, h.Pool.Inherit(t.Context(), dataset, record.PublicationName("worker-a")))
	err := h.finishRollback(2 * rig.GiB)
	if size := h.Property(dataset, "volsize"); size != fmt.Sprint(rig.GiB) {
		t.Errorf("the disk has %s bytes under the pod: %v", size, err)
	}
	clear(h.pods)
	h.unpublish()
	err = h.Reconcile(t.Context())
	if size := h.Property(dataset, "volsize"); size != fmt.Sprint(2*rig.GiB) {
		t.Errorf("the disk has %s bytes after the pod: %v", size, err)
	}
}

func TestARollbackRegrowsADiskWithAnUnusedGrant(t *testing.T) {
	h := newHost(t)
	v := h.create(volume.ISCSI)
	rig.Must(t, h.Pool.Write(dataset, 64*rig.MiB))
	h.MustSnapshot("small", v.ID)
	rig.Must(t, h.expand(2*rig.GiB))
	h.MustPublish(rig.To(v, rig.NodeA))
	rig.Must(t, h.Pool.Inherit(t.Context(), dataset, record.PublicationName("worker-a")))
	proposal, err := h.Reverter().Plan(t.Context(), rollback.Target{VolumeID: volumeID, Snapshot: "small"})
	rig.Must(t, err)
	plan, err := h.Reverter().Apply(t.Context(), proposal.Plan.Request(false))
	rig.Must(t, err)
	if size := h.Property(dataset, "volsize"); size != fmt.Sprint(2*rig.GiB) {
		t.Errorf("the disk has %s bytes: %q", size, plan.Warnings)
	}
}

func TestAPodWithOnlyAGrantIsPublishedAgainDuringAnUnfinishedRollback(t *testing.T) {
	h := newHost(t)
	v := h.startPod(volume.ISCSI)
	mark, err := (&record.RollbackMark{SizeBytes: rig.GiB}).Setting()
	rig.Must(t, errors.Join(err, h.Pool.Set(t.Context(), dataset, mark), h.Pool.Inherit(t.Context(), dataset, record.PublicationName("worker-a"))))
	h.MustPublish(rig.To(v, rig.NodeA))
}

// The grant is that of a later volume with the same name, which an administrator has destroyed by hand.
func TestALeftoverGrantKeepsNoDiskInTheTrash(t *testing.T) {
	h := newHost(t)
	rig.Must(t, h.Delete(t.Context(), h.create(volume.ISCSI, "thin", "false", "keepDeleted", "7d").ID))
	h.MustPublish(rig.To(h.create(volume.ISCSI), rig.NodeA))
	rig.Must(t, h.Pool.Destroy(t.Context(), dataset))
	restored, err := h.Trash().Restore(t.Context(), h.Trashed("near"))
	if err != nil || !strings.Contains(fmt.Sprint(restored), "zfs set refreservation=auto "+dataset) {
		t.Errorf("got %+v, %v", restored, err)
	}
}
