package node

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/iscsi"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// env is a test node with a fake kernel and a daemon that can be killed and restarted.
type env struct {
	*fakenode.Node
	t        testing.TB
	s        *Service
	stateDir string
	key      chap.Key
	log      strings.Builder
}

const nodeName = "worker-1.example"

const mib = 1 << 20

func newEnv(t *testing.T) *env {
	t.Helper()
	e := &env{Node: fakenode.New(t), t: t, key: chap.NodeKey(chap.Key("master"), nodeName)}
	e.Names = iscsi.Names{Scheme: naming(t), Node: nodeName}
	e.stateDir = filepath.Join(e.Dir, "state")
	e.start()
	t.Cleanup(func() {
		if len(e.Violations()) > 0 {
			t.Errorf("forbidden kernel operations: %q", e.Violations())
		}
	})
	return e
}

func naming(t testing.TB) volume.IQNScheme {
	n, err := volume.NewIQNScheme("iqn.2026-01.io.github.tarn-csi", "main")
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func (e *env) config() Config {
	log := logrus.New()
	log.SetOutput(&e.log)
	log.SetLevel(logrus.TraceLevel)
	return Config{
		NodeID:   volume.NodeID{Name: nodeName, Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.21")}},
		NodeKey:  e.key,
		StateDir: e.stateDir,
		Attachers: map[string]attach.Attacher{
			volume.NFS: fakenode.NFSClient{Node: e.Node}, volume.ISCSI: e.initiator(),
			fakenode.CableProtocol.Name: fakenode.Cable{Initiator: e.initiator().Initiator, Sweeps: true},
		},
		Mounter: e.Node, Filesystems: e.Node, Host: fakeHost{e.Node},
		NFSOptions: func(o []string) []string { return append([]string{"hard"}, o...) },
		Operations: op.NewTable(), Log: log,
	}
}

// start starts or restarts the daemon.
func (e *env) start() {
	e.t.Helper()
	e.Crashed, e.FaultMode = false, fakenode.NoFault
	s, err := New(e.config())
	if err != nil {
		e.t.Fatal(err)
	}
	watched := watchedDisk{Node: e.Node}
	s.disk, s.records.Files = watched, watched
	e.s = s
}

// loseState empties the daemon's state directory.
func (e *env) loseState() {
	if err := os.RemoveAll(e.stateDir); err != nil {
		e.t.Fatal(err)
	}
	e.start()
}

// callTimeout ends a call that hangs. It is far longer than sweep.LockWait, so that a call that waits for a lock gets fault.Busy.
const callTimeout = time.Minute

// call runs a function with a deadline, as an orchestrator would.
func (e *env) call(fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	return fn(ctx)
}

func (e *env) stage(r StageRequest) error {
	return e.call(func(ctx context.Context) error { return e.s.Stage(ctx, r) })
}

func (e *env) publish(r PublishRequest) error {
	return e.call(func(ctx context.Context) error { return e.s.Publish(ctx, r) })
}

func (e *env) unstage(v *vol, path string) error {
	return e.call(func(ctx context.Context) error { return e.s.Unstage(ctx, v.id, path) })
}

func (e *env) unpublish(v *vol, path string) error {
	return e.call(func(ctx context.Context) error { return e.s.Unpublish(ctx, v.id, path) })
}

// path returns a path on the node whose parent directory exists.
func (e *env) path(name string) string {
	p := filepath.Join(e.Dir, "kubelet", name)
	if err := os.MkdirAll(filepath.Dir(p), 0o755); err != nil {
		e.t.Fatal(err)
	}
	return p
}

// vol is a volume that is published to this node.
type vol struct {
	e       *env
	id      string
	context map[string]string
	cap     volume.Capability
	staging string
	key     string // of its attach.Target
	lun     *fakenode.LUN
	export  *fakenode.Export
}

// disk creates an iSCSI volume with a blank disk.
func (e *env) disk(name string, c volume.Capability) *vol {
	uuid := fmt.Sprintf("%.16x", sha256.Sum256([]byte(name)))
	iqn := naming(e.t).Target(uuid)
	l := &fakenode.LUN{Index: 1, Serial: uuid, Size: 100 * mib, Password: chap.Derive(e.key, nodeName, uuid).Password}
	e.LUNs[iqn] = l
	return &vol{
		e: e, id: "tank/" + name, key: iqn, lun: l, cap: c, staging: e.path("staging/" + name),
		context: volume.PublishContext{
			Protocol: volume.ISCSI, IQN: iqn, Portals: []string{"192.0.2.10:3260"}, LUN: 1, Serial: uuid,
			Initiator: naming(e.t).Initiator(nodeName, 0), CHAP: volume.CHAPDerived,
		}.Map(),
	}
}

// nfs creates an NFS volume.
func (e *env) nfs(name string) *vol {
	x := &fakenode.Export{Size: 100 * mib}
	share := "/tank/csi/" + name
	e.Mu.Lock() // a call may be running
	e.Exports["192.0.2.10:"+share] = x
	e.Mu.Unlock()
	return &vol{
		e: e, id: "tank/" + name, export: x, staging: e.path("staging/" + name),
		cap:     volume.Capability{Type: volume.Mount, Mode: volume.MultiNodeMultiWriter},
		context: volume.PublishContext{Protocol: volume.NFS, Server: "192.0.2.10", Share: share}.Map(),
	}
}

func (v *vol) stageRequest() StageRequest {
	return StageRequest{VolumeID: v.id, StagingPath: v.staging, Capability: v.cap, PublishContext: maps.Clone(v.context)}
}

func (v *vol) publishRequest(target string) PublishRequest {
	return PublishRequest{
		VolumeID: v.id, StagingPath: v.staging, TargetPath: target, Capability: v.cap, PublishContext: maps.Clone(v.context),
	}
}

func ext4() volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "ext4"}
}

func xfs() volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "xfs"}
}

func block() volume.Capability {
	return volume.Capability{Type: volume.Block, Mode: volume.SingleNodeWriter}
}

func with(c volume.Capability, m volume.AccessMode) volume.Capability {
	c.Mode = m
	return c
}

// volumes holds a constructor for each kind of volume.
var volumes = map[string]func(*env) *vol{
	"nfs":   func(e *env) *vol { return e.nfs("pvc-nfs") },
	"ext4":  func(e *env) *vol { return e.disk("pvc-ext4", ext4()) },
	"xfs":   func(e *env) *vol { return e.disk("pvc-xfs", xfs()) },
	"block": func(e *env) *vol { return e.disk("pvc-block", block()) },

	"cable-ext4":  func(e *env) *vol { return e.cable("pvc-cable-ext4", ext4()) },
	"cable-block": func(e *env) *vol { return e.cable("pvc-cable-block", block()) },
}

func eachKind(t *testing.T, fn func(t *testing.T, e *env, v *vol)) {
	for _, kind := range slices.Sorted(maps.Keys(volumes)) {
		t.Run(kind, func(t *testing.T) {
			e := newEnv(t)
			fn(t, e, volumes[kind](e))
		})
	}
}

func (v *vol) isBlock() bool { return v.cap.Type == volume.Block }

// must fails the test on an error.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantKind fails the test unless err has the given kind and contains all the words.
func wantKind(t testing.TB, err, kind error, words ...string) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Fatalf("got %v, want the kind %v", err, kind)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			t.Errorf("%q does not say %q", err, w)
		}
	}
}

// wantClean fails the test unless nothing is left of any volume.
func (e *env) wantClean() {
	e.t.Helper()
	if rest := e.MountTable[2:]; len(rest) > 0 {
		e.t.Errorf("mounts are left: %+v", rest)
	}
	for iqn := range e.Sessions {
		e.t.Errorf("a session is left: %s", iqn)
	}
	for iqn := range e.NodeRecords {
		e.t.Errorf("a node record is left: %s", iqn)
	}
	entries, err := os.ReadDir(e.stateDir)
	if err != nil {
		e.t.Fatal(err)
	}
	for id := range e.Overlays {
		e.t.Errorf("an overlay is left: %s", id)
	}
	for _, f := range entries {
		if f.Name() == stagerecord.FormattedDir {
			continue // these marks must outlive an unstage
		}
		b, err := os.ReadFile(filepath.Join(e.stateDir, f.Name()))
		e.t.Errorf("a record is left: %s %v\n%s", f.Name(), err, b)
	}
}

func (e *env) wantNoPath(path string) {
	e.t.Helper()
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		e.t.Errorf("%s is still there (%v)", path, err)
	}
}

func (e *env) wantLines(path string, n int) {
	e.t.Helper()
	if got := e.lines(path); got != n {
		e.t.Errorf("%d mount lines at %s, want %d", got, path, n)
	}
}

// wantPublished fails the test unless exactly this volume is at target.
func (v *vol) wantPublished(target string, readOnly bool) {
	v.e.t.Helper()
	v.e.wantLines(target, 1)
	i, _ := v.e.Top(target)
	sb := v.e.Superblocks[fakenode.NumberOf(i)]
	switch {
	case v.isBlock():
		d := v.e.Sessions[v.key]
		if d == nil || v.e.BoundDevices[i.ID] != d.Number {
			v.e.t.Errorf("%s is not the volume's device: %+v", target, i)
		} else if d.ReadOnly != readOnly {
			v.e.t.Errorf("the device is read-only: %v, want %v", d.ReadOnly, readOnly)
		}
		return
	case sb == nil, v.lun != nil && (sb.LUN == nil || sb.LUN.Serial != v.lun.Serial), v.export != nil && sb.Export != v.export:
		v.e.t.Errorf("%s is not the volume: %+v", target, i)
		return
	case sb.Dead:
		v.e.t.Errorf("%s is dead", target)
	}
	if ro := sb.ReadOnly || slices.Contains(i.Options, "ro"); ro != readOnly {
		v.e.t.Errorf("%s is read-only: %v, want %v", target, ro, readOnly)
	}
}

func (e *env) count(effect string) int {
	n := 0
	for _, f := range e.Effects {
		if strings.HasPrefix(f, effect) {
			n++
		}
	}
	return n
}

func (e *env) String() string { return fmt.Sprint(e.Effects) }
