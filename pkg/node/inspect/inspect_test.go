package inspect

import (
	"context"
	"maps"
	"slices"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

type fakeNode struct {
	disks  []Disk
	isBusy bool
}

func (n *fakeNode) MountedDisks(context.Context) ([]Disk, error) { return n.disks, nil }

func (n *fakeNode) LockStagingPath(string, *stagerecord.Stage) op.Runner {
	return func(ctx context.Context, fn func(context.Context) error) error {
		if n.isBusy {
			return fault.New(fault.Busy, "a trim is running")
		}
		return fn(ctx)
	}
}

func TestAFaultLastsUntilTheDiskIsStagedAgain(t *testing.T) {
	disk := func(id, fsType string, conditions ...volume.Condition) Disk {
		return Disk{&stagerecord.Stage{VolumeID: id, StagingPath: "/" + id}, fsType, conditions}
	}
	node := &fakeNode{disks: []Disk{disk("errors", "ext4", volume.Condition{}), disk("ext4", "ext4"), disk("dead", "xfs"), disk("xfs", "xfs"), disk("gone", "xfs")}}
	in, answers := New(node), map[string]error{"/dead": syscall.EIO, "/xfs": nil, "/gone": syscall.ENOENT}
	in.stat = func(path string) error {
		err, isXFS := answers[path]
		if !isXFS {
			t.Errorf("%s was accessed", path)
		}
		return err
	}
	want := func(ids ...string) {
		t.Helper()
		if err := in.Inspect(t.Context()); err != nil || !slices.Equal(slices.Sorted(maps.Keys(in.Conditions())), ids) {
			t.Errorf("got %v, %v, want %v", in.Conditions(), err, ids)
		}
	}
	want("dead", "errors")
	node.isBusy = true
	want("dead", "errors")
	node.isBusy, answers["/dead"], node.disks = false, nil, node.disks[1:]
	want()
}
