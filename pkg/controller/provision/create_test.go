package provision_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestCapabilities(t *testing.T) {
	fs := func(fsType string) volume.Capability {
		return volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: fsType}
	}
	cases := []struct {
		protocol string
		c        volume.Capability
		ok       bool
	}{
		{"nfs", rig.Mounted(volume.SingleNodeWriter), true},
		{"nfs", rig.Mounted(volume.SingleNodeReaderOnly), true},
		{"nfs", rig.Mounted(volume.MultiNodeReaderOnly), true},
		{"nfs", rig.Mounted(volume.MultiNodeSingleWriter), true},
		{"nfs", rig.Mounted(volume.MultiNodeMultiWriter), true},
		{"nfs", rig.Mounted(volume.SingleNodeMultiWriter), true},
		{"nfs", rig.Mounted(0), false},
		{"nfs", rig.Mounted(8), false},
		{"nfs", volume.Capability{Mode: volume.SingleNodeWriter}, false},
		{"nfs", rig.AsBlock(volume.SingleNodeWriter), false},
		{"nfs", fs("nfs"), true},
		{"nfs", fs("nfs4"), true},
		{"nfs", fs("ext4"), true},
		{"nfs", fs("cifs"), false},
		{"iscsi", rig.Mounted(volume.SingleNodeWriter), true},
		{"iscsi", rig.Mounted(volume.SingleNodeReaderOnly), true},
		{"iscsi", rig.Mounted(volume.MultiNodeReaderOnly), true},
		{"iscsi", rig.Mounted(volume.MultiNodeSingleWriter), false},
		{"iscsi", rig.Mounted(volume.MultiNodeMultiWriter), false},
		{"iscsi", fs("xfs"), true},
		{"iscsi", fs("btrfs"), false},
		{"iscsi", fs("nfs"), false},
		{"iscsi", rig.AsBlock(volume.SingleNodeWriter), true},
		{"iscsi", rig.AsBlock(volume.MultiNodeReaderOnly), true},
		{"iscsi", rig.AsBlock(volume.MultiNodeSingleWriter), false},
		{"iscsi", rig.AsBlock(volume.MultiNodeMultiWriter), true},
	}
	e := rig.New(t)
	for _, c := range cases {
		t.Run(c.protocol+" "+c.c.String(), func(t *testing.T) {
			name := "v" + strings.Map(func(r rune) rune {
				if r == '/' || r == ' ' {
					return '-'
				}
				return r
			}, c.protocol+c.c.String())
			r := rig.Request(name, c.protocol)
			r.Capabilities = []volume.Capability{rig.Mounted(volume.SingleNodeWriter), c.c}
			before := e.Datasets()
			_, err := e.Create(t.Context(), r)
			if c.ok {
				rig.Must(t, err)
				return
			}
			rig.WantKind(t, err, fault.Invalid)
			e.WantDatasets(before...)
		})
	}
}

// A retry gets the same result. For a different request, the error names the differing
// field.
func TestCreateAgain(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		r := rig.Request("v", protocol)
		first := e.MustCreate(r)
		same := r
		same.Capabilities = []volume.Capability{r.Capabilities[0], r.Capabilities[0]}
		same.Capabilities[1].MountFlags = []string{"noatime"} // may be sensitive: not compared
		same.Size = volume.Range{RequiredBytes: rig.GiB - 1, LimitBytes: 2 * rig.GiB}
		if diff := cmp.Diff(first, e.MustCreate(rig.With(same, "csi.storage.k8s.io/pv/name", "x"))); diff != "" {
			t.Errorf("the answer differs (-first +repeat):\n%s", diff)
		}
		larger, smaller, other := r, r, r
		larger.Size.RequiredBytes = rig.GiB + 1
		smaller.Size = volume.Range{LimitBytes: rig.GiB - 1}
		other.Capabilities = []volume.Capability{rig.Mounted(volume.SingleNodeReaderOnly)}
		for _, c := range []struct {
			r    provision.CreateRequest
			says string
		}{
			{larger, "its size was"},
			{smaller, "its size was"},
			{other, "the capabilities were mount/SINGLE_NODE_WRITER"},
			{rig.With(r, "zfs.compression", "lz4"), "parameter zfs.compression"},
			{rig.With(r, "thin", "false"), "parameter thin"},
			{rig.With(r, "mountOptions", "noatime"), "parameter mountOptions"},
		} {
			_, err := e.Create(t.Context(), c.r)
			rig.WantKind(t, err, fault.Exists, c.says)
		}
		if diff := cmp.Diff(first, e.MustCreate(r)); diff != "" {
			t.Errorf("the refused calls have changed the volume:\n%s", diff)
		}
		e.Start()
		if diff := cmp.Diff(first, e.MustCreate(r)); diff != "" {
			t.Errorf("the answer differs after a restart:\n%s", diff)
		}
	})
}

func TestCreateWithTheOtherProtocol(t *testing.T) {
	e := rig.New(t)
	e.MustCreate(rig.Request("v", "nfs"))
	_, err := e.Create(t.Context(), rig.Request("v", "iscsi"))
	rig.WantKind(t, err, fault.Exists, "protocol")
}

// Names that differ only in characters that ids cannot contain get separate volumes.
func TestNames(t *testing.T) {
	e := rig.New(t, rig.Only("nfs"))
	seen := map[string]string{}
	for _, name := range []string{"v", "V", "v/x", "v x", "v@x", ".v", "../v", "ü", strings.Repeat("v", 49), strings.Repeat("v", 50), "v\n"} {
		v := e.MustCreate(rig.Request(name, "nfs"))
		if seen[v.ID] != "" {
			t.Errorf("%q and %q have the id %s", name, seen[v.ID], v.ID)
		}
		seen[v.ID] = name
		if again := e.MustCreate(rig.Request(name, "nfs")); again.ID != v.ID {
			t.Errorf("%q is %s and then %s", name, v.ID, again.ID)
		}
	}
	_, err := e.Create(t.Context(), rig.Request("", "nfs"))
	rig.WantKind(t, err, fault.Invalid)
}

// A dataset that a power loss left without properties becomes a complete volume.
func TestPartialDatasetIsCompleted(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		bytes := int64(0)
		if protocol == volume.ISCSI {
			bytes = 8 << 20 // differs from the request
		}
		rig.Must(t, e.Pool.Bare(rig.Parent+"/v", bytes))
		v := e.MustCreate(rig.Request("v", protocol))
		if v.CapacityBytes != rig.GiB {
			t.Errorf("%d bytes", v.CapacityBytes)
		}
		d, err := e.ZFS().Get(t.Context(), rig.Parent+"/v")
		rig.Must(t, err)
		if got := max(d.Bytes("volsize"), d.Bytes("refquota")); got != rig.GiB {
			t.Errorf("the dataset has %d bytes", got)
		}
		e.MustPublish(rig.To(v, rig.NodeA))
	})
}

// C55: a non-empty dataset without the driver's properties is never changed.
func TestForeignDatasetIsUntouched(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		bytes := int64(0)
		if protocol == volume.ISCSI {
			bytes = 8 << 20
		}
		name := rig.Parent + "/v"
		for _, c := range []struct {
			what string
			do   func() error
		}{
			{"data", func() error { return e.Pool.Write(name, 1<<20) }},
			{"a snapshot", func() error { return e.Pool.TakeSnapshot(name + "@backup") }},
			{"a user property", func() error { return e.Pool.Put(name, "com.example:owner", "me") }},
		} {
			t.Run(c.what, func(t *testing.T) {
				rig.Must(t, e.Pool.Bare(name, bytes))
				rig.Must(t, c.do())
				before := e.Datasets()
				_, err := e.Create(t.Context(), rig.Request("v", protocol))
				rig.WantKind(t, err, fault.Exists, "rename it")
				rig.Must(t, e.Delete(t.Context(), "tank/v"))
				_, err = e.Publish(t.Context(), rig.To(volume.Volume{ID: "tank/v"}, rig.NodeA))
				rig.WantKind(t, err, fault.NotFound)
				e.WantDatasets(before...)
				for _, d := range slices.Backward(before) {
					rig.Must(t, e.Pool.Destroy(t.Context(), rig.Parent+"/"+d))
				}
			})
		}
	})
}

// C11: concurrent calls with the same name create one dataset, and all successful calls
// return the same result.
func TestConcurrentCreations(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		slow := make(chan struct{})
		e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "create", Unblock: slow, Entered: make(chan struct{}, 64)}
		e.Start()
		var wg sync.WaitGroup
		results := make(chan error, 16)
		volumes := make(chan volume.Volume, 16)
		for range 16 {
			wg.Go(func() {
				v, err := e.Create(context.Background(), rig.Request("v", protocol))
				results <- err
				if err == nil {
					volumes <- v
				}
			})
		}
		for range 15 { // all but the one that has the lock
			rig.WantKind(t, <-results, fault.Busy, "CreateVolume has been running")
		}
		close(slow)
		wg.Wait()
		rig.Must(t, <-results)
		if diff := cmp.Diff(<-volumes, e.MustCreate(rig.Request("v", protocol))); diff != "" {
			t.Errorf("the retry's result differs:\n%s", diff)
		}
		e.WantDatasets("v")
	})
}

// Creation continues after the caller gives up. Retries get fault.Busy until it finishes,
// and then the result.
func TestCreateOutlivesItsCaller(t *testing.T) {
	rig.EachProtocol(t, func(t *testing.T, e *rig.Env, protocol string) {
		slow, entered := make(chan struct{}), make(chan struct{}, 64)
		e.Config.ZFS = &rig.BlockingZFS{ZFS: e.Config.ZFS, Verb: "create", Unblock: slow, Entered: entered}
		e.Start()
		ctx, giveUp := context.WithCancel(t.Context())
		defer giveUp()
		go func() {
			<-entered
			giveUp()
		}()
		_, err := e.Create(ctx, rig.Request("v", protocol))
		rig.WantKind(t, err, context.Canceled)
		_, err = e.Create(t.Context(), rig.Request("v", protocol))
		rig.WantKind(t, err, fault.Busy, "since")
		rig.WantKind(t, e.Delete(t.Context(), "tank/v"), fault.Busy)
		if running := e.Pools().Operations(); len(running) != 1 || running[0].What != "CreateVolume" {
			t.Errorf("operations are %+v", running)
		}
		other := rig.Request("other", protocol)
		close(slow)
		rig.Must(t, e.Shutdown(t.Context()))
		e.WantDatasets("v")
		e.MustCreate(rig.Request("v", protocol))
		e.MustCreate(other)
		e.WantDatasets("other", "v")
	})
}
