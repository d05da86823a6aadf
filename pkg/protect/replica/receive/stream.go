package receive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Receive stores the next planned stream of a volume.
func (r *Round) Receive(ctx context.Context, header manifest.Stream, data io.Reader) error {
	r.mu.Lock()
	pending := r.pending[header.UUID]
	r.mu.Unlock()
	if len(pending) == 0 || pending[0].GUID != header.To {
		return fault.New(fault.Invalid, "the round has no such stream")
	}
	s, v := pending[0], r.wanted[header.UUID]
	err := r.withKey(ctx, s, header.Key, func() error { return r.receive(ctx, s, data) })
	if err == nil {
		err = r.markArrival(ctx, v, s, len(pending) == 1)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.refusals[v.UUID] = err
		return err
	}
	delete(r.refusals, v.UUID)
	r.pending[v.UUID] = pending[1:]
	return nil
}

func (r *Round) receive(ctx context.Context, s stream, data io.Reader) error {
	err := r.WithRoom(ctx, s.bytes, func(ctx context.Context) error { return r.ZFS.Receive(ctx, s.ReceiveSpec, data) })
	isInterrupted := errors.Is(err, zfs.ErrBadStream) || ctx.Err() != nil
	switch {
	case fault.Kind(err) == fault.Exhausted:
		return explainRoom(err)
	case errors.Is(err, zfs.ErrNoSpace):
		return fault.New(fault.Exhausted, "%s on the receiver is full: free up space there: %w", r.Parent, err)
	case err != nil && s.isResumed && !isInterrupted:
		return errors.Join(err, r.ZFS.AbortReceive(ctx, s.dataset())) // the next round would fail in the same way
	default:
		return err
	}
}

// CheckRoom returns fault.Exhausted if the volumes that this host serves cannot spare the given bytes.
func (c Copy) CheckRoom(ctx context.Context, bytes int64) error {
	return explainRoom(c.WithRoom(ctx, bytes, func(context.Context) error { return nil }))
}

func explainRoom(err error) error {
	if fault.Kind(err) != fault.Exhausted {
		return err
	}
	return fault.New(fault.Exhausted, "the receiving host lacks room for the data: %w there", err)
}

// markTimeout limits markArrival, which continues if the sender dies.
const markTimeout = 5 * time.Minute

// markArrival stores the properties with which a promotion can use a stream's result, in case the round never ends.
func (r *Round) markArrival(ctx context.Context, v manifest.Volume, s stream, isLast bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), markTimeout)
	defer cancel()
	switch i, old := v.Index(s.GUID), r.before.volumes[v.UUID]; {
	case i >= 0 && (v.Snapshots[i].IsRequired || v.Snapshots[i].IsScheduled):
		properties := map[string]string{volume.PropReplaces: v.Snapshots[i].Name}
		maps.Copy(properties, v.Snapshots[i].Properties)
		_, err := r.setProperties(ctx, zfs.Dataset{Name: s.Snapshot}, properties)
		return err
	case !isLast:
		return nil
	case old != nil && old.Name == s.dataset():
		set, _ := difference(old.Dataset, v.Properties)
		return r.setAll(ctx, old.Name, slices.DeleteFunc(set, func(s zfs.Setting) bool { return !strings.HasPrefix(s.Name, volume.PropPrefix) }))
	}
	d, err := r.ZFS.Get(ctx, s.dataset())
	if err == nil {
		_, err = r.completePartial(ctx, v, d)
	}
	return err
}

// explainRefusals finds the causes that ZFS does not name, and prepares their remedy for the next round.
func (r *Round) explainRefusals(ctx context.Context, l listing) (bool, error) {
	for uuid, refusal := range r.refusals {
		v, s := r.wanted[uuid], r.pending[uuid][0]
		e := l.Find(strings.TrimPrefix(s.dataset(), r.Parent+"/"))
		if errors.Is(refusal, zfs.ErrQuota) && e != nil {
			r.fail(v, r.widenQuota(ctx, v, e))
		}
		if !errors.Is(refusal, zfs.ErrMismatch) {
			continue
		}
		if name := r.newForeignSnapshot(e, s); name != "" {
			r.fail(v, fmt.Errorf("another tool has created %s during the stream: exclude the standby from that tool", name))
		} else if s.isIncremental && !s.isResumed {
			r.Memory.mismatched.Store(uuid, true)
			r.fail(v, fmt.Errorf("the next round sends it in full: %w", refusal))
		}
		if e != nil && e.ResumeToken() != "" {
			r.fail(v, r.ZFS.AbortReceive(ctx, e.Name))
		}
	}
	return len(r.refusals) > 0, ctx.Err()
}

// newForeignSnapshot returns a snapshot that another tool has created since a stream began, or "". ZFS then refuses
// the stream at its end (dsl_dataset_clone_swap_check_impl).
func (r *Round) newForeignSnapshot(e *manifest.Entry, s stream) string {
	if e == nil || e.Newest() == "" {
		return ""
	}
	newest, before := e.Snapshots[len(e.Snapshots)-1], r.before.Find(e.Path)
	if record.IsForeignSnapshot(newest) && (s.isResumed || before == nil || before.Index(e.Newest()) < 0) {
		return newest.Name
	}
	return ""
}

// maxGrowth is the most by which other disks can enlarge data: from a sector of 512 bytes to one of 8 KiB.
const maxGrowth = 16

// widenQuota makes room for a stream whose data is larger on these disks. The volume's next commit sets the
// final quota. The result is nil if the volume's quota is not the cause.
func (r *Round) widenQuota(ctx context.Context, v manifest.Volume, e *manifest.Entry) error {
	quota, widest := e.Bytes("refquota"), maxGrowth*v.Dataset(r.Parent).Bytes("refquota")
	if quota == 0 || quota >= widest || r.availableBytes < quota-e.Bytes("referenced") {
		return nil
	}
	set := []zfs.Setting{{Name: "refquota", Value: strconv.FormatInt(widest, 10)}, {Name: volume.PropPending + "refquota", Value: strconv.FormatInt(quota, 10)}}
	if err := r.ZFS.SetAll(ctx, e.Name, set); err != nil {
		return err
	}
	return errors.New("its data exceeds its quota on the receiver's disks: the next round has a larger quota")
}
