package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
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

// followingNode is a node with a fake kernel that subscribes to one real directory.
type followingNode struct {
	t       *testing.T
	ctx     context.Context
	service *node.Service
	host    *server.Server
	request node.StageRequest
}

type fakeNodeHost struct{ *fakenode.Node }

func (fakeNodeHost) Usage(context.Context, string) (node.Usage, error) {
	return node.Usage{}, errors.ErrUnsupported
}

// newFollowingNode returns a node that has staged the volume tank/a with a direct NFS mount.
func newFollowingNode(t *testing.T) *followingNode {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	f, kernel := &followingNode{t: t, ctx: ctx}, fakenode.New(t)
	log, _ := logtest.NewNullLogger()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	f.check(err)
	c := config.Default()
	c.Mode, c.NodeName, c.StateDir, c.RunDir = config.Node, "w", t.TempDir(), t.TempDir()
	c.Directory.Servers = []string{l.Addr().String()}
	f.check(c.Complete())
	ca := fakeca.New(t)

	cfg := node.Config{
		NodeID: volume.NodeID{Name: "w"}, StateDir: c.StateDir + "/node", Log: log, Mounter: kernel, Filesystems: kernel, Host: fakeNodeHost{kernel},
		Attachers: map[string]attach.Attacher{},
	}
	pools := newFollowing(c, &cfg)
	cfg.Attachers[volume.NFS] = fakenode.NFSClient{Node: kernel} // added later, so that nothing is forwarded
	f.service, err = node.New(cfg)
	f.check(err)

	var work errgroup.Group
	t.Cleanup(func() {
		cancel()
		f.check(work.Wait())
	})
	f.host = server.New(log)
	work.Go(func() error { return f.host.Serve(ctx, l, ca.Source(certs.Host, "a").Server()) })
	pools.start(ctx, &work, f.service, ca.Source(certs.Node, "w"), newMonitor(c, log))
	f.publish(directory.Online, "1")
	f.wantAnswer("")

	kernel.Exports["192.0.2.10:/tank/csi/a"] = &fakenode.Export{}
	f.request = node.StageRequest{
		VolumeID: "tank/a", StagingPath: filepath.Join(kernel.Dir, "a"), Capability: volume.Capability{Type: volume.Mount, Mode: volume.MultiNodeMultiWriter},
		PublishContext: volume.PublishContext{Protocol: volume.NFS, Server: "192.0.2.10", Share: "/tank/csi/a"}.Map(),
	}
	f.check(f.service.Stage(ctx, f.request))
	return f
}

func (f *followingNode) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *followingNode) publish(state directory.State, guid string) {
	f.check(f.host.Publish([]directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: state, GUID: guid, Host: "a", Addresses: []string{"192.0.2.10:2049"}}}))
}

// wantAnswer waits for an ACK if the text is empty, and otherwise expects a NACK with that text.
func (f *followingNode) wantAnswer(text string) {
	f.t.Helper()
	poll.Retry(f.t, "the node's answer", func() error {
		late := laggards(f.host.Subscribers(), "tank", []string{"w"})
		if text == "" && len(late) == 0 || text != "" && slices.ContainsFunc(late, func(s string) bool { return strings.Contains(s, text) }) {
			return nil
		}
		if len(late) == 0 {
			f.t.Fatalf("the node sent an ACK, want a NACK with %q", text)
		}
		return fmt.Errorf("a drain would wait for %q, want %q", late, text)
	})
}

func (f *followingNode) unstage() {
	f.check(f.service.Unstage(f.ctx, f.request.VolumeID, f.request.StagingPath))
}

func TestNodeRejectsADrainWhileItHasADirectMount(t *testing.T) {
	f := newFollowingNode(t)
	f.publish(directory.Draining, "1")
	f.wantAnswer("cannot follow their pool: tank/a")
	f.unstage()
	f.wantAnswer("")
}

func TestNodeRejectsAnotherPoolUntilItsVolumesAreUnstaged(t *testing.T) {
	f := newFollowingNode(t)
	f.publish(directory.Online, "2")
	f.wantAnswer("has the GUID 2")
	second := f.request
	second.StagingPath += "-second"
	if err := f.service.Stage(f.ctx, second); !strings.Contains(fmt.Sprint(err), "an older copy would corrupt") {
		t.Errorf("another stage gives %v", err)
	}
	f.unstage()
	f.wantAnswer("")
	f.check(f.service.Stage(f.ctx, f.request))
}
