package daemon

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/node"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
	"github.com/tarn-csi/tarn/test/poll"
)

// fleet is a node with a fake kernel, and three real directories. The pool left can move from host 0 to
// host 1, and the pool right from host 1 to host 2. Only host 2 has the pool single.
type fleet struct {
	followingNode
	cfg      config.Config
	ca       *fakeca.CA
	kernel   *fakenode.Node
	hosts    [3]*hostDirectory
	stopHost [3]func()
	stopNode func()
}

func newFleet(t *testing.T) *fleet {
	ctx, cancel := context.WithTimeout(t.Context(), poll.DefaultLimit)
	t.Cleanup(cancel)
	f := &fleet{followingNode: followingNode{t: t, ctx: ctx}, cfg: config.Default(), kernel: fakenode.New(t), stopNode: func() {}}
	c := &f.cfg
	c.Mode, c.NodeName, c.StateDir = config.Node, "w", t.TempDir()
	f.check(c.Complete())
	f.ca = fakeca.New(t)
	var servers []string
	for i := range f.hosts {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		f.check(err)
		f.hosts[i], servers = &hostDirectory{server: server.New(quiet.Logger())}, append(servers, l.Addr().String())
		f.stopHost[i] = f.background(func(ctx context.Context, work *errgroup.Group) {
			work.Go(func() error { return f.hosts[i].server.Serve(ctx, l, f.ca.Source(certs.Host, "a").Server()) })
		})
	}
	c.Directory.Pools = map[string][]string{"left": servers[:2], "right": servers[1:], "single": servers[2:]}
	f.report(0, "left", directory.Report{State: directory.Online, GUID: "1"})
	f.report(1, "left", directory.Report{State: directory.Exported})
	f.report(1, "right", directory.Report{State: directory.Online, GUID: "5"})
	f.report(2, "right", directory.Report{State: directory.Exported})
	f.report(2, "single", directory.Report{State: directory.Online, GUID: "6"})
	f.restart()
	return f
}

func (f *fleet) background(start func(context.Context, *errgroup.Group)) (stop func()) {
	ctx, cancel := context.WithCancel(f.ctx)
	var work errgroup.Group
	start(ctx, &work)
	stop = func() { cancel(); f.check(work.Wait()) }
	f.t.Cleanup(stop)
	return stop
}

func (f *fleet) restart() {
	f.stopNode()
	poll.Until(f.t, "no streams", func() bool { return f.streams() == [3]int{} })
	log := quiet.Logger()
	cfg := node.Config{
		NodeID: volume.NodeID{Name: "w"}, StateDir: f.cfg.StateDir + "/node", Log: log, Mounter: f.kernel, Filesystems: f.kernel, Host: fakeNodeHost{f.kernel},
	}
	pools := newFollowing(f.cfg, &cfg)
	cfg.Attachers = map[string]attach.Attacher{volume.NFS: fakenode.NFSClient{Node: f.kernel}} // added later, so that nothing is forwarded
	var err error
	f.service, err = node.New(cfg)
	f.check(err)
	f.stopNode = f.background(func(ctx context.Context, work *errgroup.Group) {
		pools.start(ctx, work, f.service, f.ca.Source(certs.Node, "w"), newMonitor(f.cfg, log))
	})
}

func fleetAddress(host int) string { return fmt.Sprint("192.0.2.", 10+host) }

// report replaces a host's report of a pool. Every host of a pool exports its volume.
func (f *fleet) report(host int, pool string, r directory.Report) {
	h := f.hosts[host]
	r.Key, r.Host, r.Addresses = directory.Key{Pool: pool, Protocol: volume.NFS}, fmt.Sprint(host), []string{fleetAddress(host) + ":2049"}
	h.reports = append(slices.DeleteFunc(h.reports, func(old directory.Report) bool { return old.Pool == pool }), r)
	if source := fleetAddress(host) + ":/" + pool + "/a"; f.kernel.Exports[source] == nil {
		f.kernel.Exports[source] = &fakenode.Export{}
	}
	f.check(h.server.Publish(h.reports))
}

// stage stages a volume that a host has published. want is part of the mount's source or of the error.
func (f *fleet) stage(pool string, host int, generation uint64, want string) {
	f.t.Helper()
	f.request = node.StageRequest{
		VolumeID: pool + "/a", StagingPath: filepath.Join(f.kernel.Dir, pool), Capability: volume.Capability{Type: volume.Mount, Mode: volume.MultiNodeMultiWriter},
		PublishContext: volume.PublishContext{Protocol: volume.NFS, Server: fleetAddress(host), Share: "/" + pool + "/a", Generation: generation}.Map(),
	}
	got := fmt.Sprint(f.service.Stage(f.ctx, f.request))
	mounts, err := f.kernel.At(f.ctx, f.request.StagingPath)
	if f.check(err); len(mounts) > 0 {
		got = mounts[0].Source
	}
	if !strings.Contains(got, want) {
		f.t.Fatalf("a stage in pool %s gives %s, want %s", pool, got, want)
	}
}

func (f *fleet) streams() (counts [3]int) {
	for i, h := range f.hosts {
		counts[i] = len(h.server.Subscribers())
	}
	return counts
}

// awaitLaggards waits until the list of the nodes that delay a drain contains a text.
func (f *fleet) awaitLaggards(host int, pool, want string) {
	f.t.Helper()
	poll.Until(f.t, want+" for pool "+pool, func() bool {
		return strings.Contains(fmt.Sprint(laggards(f.hosts[host].followers(pool), pool, []string{"w"})), want)
	})
}

func TestNodeSubscribesOnlyToThePoolsThatItUses(t *testing.T) {
	f := newFleet(t)
	missing := make(chan []string, 1)
	go func() { missing <- f.hosts[1].Missing(f.ctx, "left", []string{"w"}) }()
	f.stage("left", 0, 0, "192.0.2.10:/")
	if late := <-missing; len(late) > 0 || f.streams() != [3]int{1, 1, 0} || len(f.hosts[1].Subscribers("right")) > 0 {
		t.Fatalf("a drain misses %q, and the hosts have %v streams: %+v", late, f.streams(), f.hosts[1].server.Subscribers())
	}
	f.report(1, "right", directory.Report{State: directory.Draining, GUID: "5"})
	f.stage("right", 1, 0, "no host serves pool right")
	f.awaitLaggards(1, "right", "[]")
}

func TestFailureOfOnePoolDoesNotStopTheMoveOfAnother(t *testing.T) {
	f := newFleet(t)
	f.cfg.Directory.Servers = f.cfg.Directory.Followed()
	f.restart()
	f.stage("right", 1, 0, "192.0.2.11:/")
	f.stage("left", 0, 0, "192.0.2.10:/")
	f.report(0, "left", directory.Report{State: directory.Online, GUID: "2"})
	f.awaitLaggards(0, "left", "has the GUID 2")
	f.report(2, "right", directory.Report{State: directory.Restoring})
	f.awaitLaggards(2, "right", "[]")

	// The stages and the pins survive the change to a subscription for each pool, which also separates the pools of one host.
	f.cfg.Directory.Servers = nil
	f.restart()
	f.awaitLaggards(1, "left", "has the GUID 2")
	f.awaitLaggards(1, "right", "[]")
	f.unstage()
	f.awaitLaggards(1, "left", "[]")
	if got := f.hosts[1].Subscribers("right"); len(got) != 1 {
		t.Errorf("after a recovery, the other pool has the subscribers %q", got)
	}
}

func TestStageAfterChangesThatTheNodeHasMissed(t *testing.T) {
	copyOf := func(generation uint64) directory.Report {
		return directory.Report{State: directory.Online, GUID: "2", Lineage: directory.Lineage{Generation: generation, Term: 1, GUIDs: []string{"1", "2"}}}
	}
	for name, c := range map[string]struct {
		second          directory.Report
		down, publisher int
		want            string
	}{
		"failover":                      {directory.Report{State: directory.Online, GUID: "1"}, 0, 0, "192.0.2.11:/"},
		"migration":                     {copyOf(0), 0, 0, "192.0.2.11:/"},
		"promotion beside the old host": {copyOf(1), 2, 1, "192.0.2.11:/"},
		"only the old host answers":     {copyOf(1), 1, 1, "outdated copy at 192.0.2.10"},
		"restored backup":               {directory.Report{State: directory.Online, GUID: "2"}, 0, 1, "an older copy would corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			f.stage("left", 0, 0, "192.0.2.10:/")
			f.unstage()
			f.restart()
			f.stage("right", 1, 0, "192.0.2.11:/")
			f.report(1, "left", c.second)
			f.stopHost[c.down]()
			f.stage("left", c.publisher, c.second.Generation, c.want)
		})
	}
}

func TestPromotedPoolIsStagedWithoutItsDirectories(t *testing.T) {
	f := newFleet(t)
	f.stopHost[0]()
	f.stopHost[1]()
	f.stage("left", 1, 1, "192.0.2.11:/")
}
