//go:build guest

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// otherNode is a node that is not this machine.
const otherNode = "node-2@127.0.0.2"

// nearby creates a volume with local access, which is removed with the test.
func nearby(t *testing.T, k kind, more ...string) *testVolume {
	t.Helper()
	class := map[string]string{"localAccess": "true"}
	for pair := range slices.Chunk(more, 2) {
		class[pair[0]] = pair[1]
	}
	return createV1(t, k, "near-"+k.word(), k.sizeBytes, nil, class).temporary()
}

// eachLocalKind runs a test for a dataset, ext4 and a raw disk.
func eachLocalKind(t *testing.T, test func(*testing.T, kind)) {
	for _, k := range []kind{kinds[0], kinds[1], kinds[3]} {
		t.Run(k.word(), func(t *testing.T) { test(t, k) })
	}
}

func (l *testVolume) tryPublish(node string, isReadOnly bool) (map[string]string, error) {
	r, err := controllerV0().ControllerPublishVolume(deadline(l.t), &csiv0.ControllerPublishVolumeRequest{
		VolumeId: l.id, NodeId: node, VolumeCapability: l.kind.capability(), Readonly: isReadOnly})
	return r.GetPublishInfo(), err
}

func (l *testVolume) tryUnpublish(node string) error {
	_, err := controllerV0().ControllerUnpublishVolume(deadline(l.t), &csiv0.ControllerUnpublishVolumeRequest{VolumeId: l.id, NodeId: node})
	return err
}

func wantFailure(t *testing.T, err error, words ...string) {
	t.Helper()
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			t.Fatalf("got %v, want an error with %q", err, w)
		}
	}
}

// wantStart checks the first bytes of the pod's file or device.
func (l *testVolume) wantStart(text string) {
	l.t.Helper()
	if got := realhost.Sh(l.t, "head", "-c", strconv.Itoa(len(text)), l.data()); got != text {
		l.t.Errorf("the pod reads %q, want %q", got, text)
	}
}

// targetMount returns the topmost mount at the pod's path, or the zero value.
func (l *testVolume) targetMount() (top mount.Info) {
	for _, m := range mount.MountsAt(must[[]mount.Info](l.t, "read the mounts")(mount.Table()), l.target()) {
		top = m
	}
	return top
}

func (l *testVolume) isLocal() bool {
	m := l.targetMount()
	return m.FSType == "zfs" || strings.HasPrefix(m.Source, "/dev/zd") || strings.HasPrefix(m.Root, "/zd")
}

// container is an idle shell in its own mount namespace.
type container struct {
	t      *testing.T
	cmd    *exec.Cmd
	input  io.Writer
	output *bufio.Reader
}

// startContainer starts a container with private copies of all mounts, and runs commands in it.
func startContainer(t *testing.T, commands string) *container {
	t.Helper()
	c := &container{t: t, cmd: exec.CommandContext(t.Context(), "unshare", "--mount", "bash")}
	c.input = must[io.WriteCloser](t, "create a pipe")(c.cmd.StdinPipe())
	c.output, c.cmd.Stderr = bufio.NewReader(must[io.ReadCloser](t, "create a pipe")(c.cmd.StdoutPipe())), os.Stderr
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.stop)
	if !c.succeeds(commands) {
		t.Fatalf("%s failed", commands)
	}
	return c
}

// startPod gives a container the volume as a runtime does. Nothing is open.
func (l *testVolume) startPod() *container {
	l.t.Helper()
	if l.kind.block {
		return startContainer(l.t, fmt.Sprintf("mount -t tmpfs none /dev && cp -a %s /dev/xvda", l.target()))
	}
	return startContainer(l.t, fmt.Sprintf("mount --bind %s /srv", l.target()))
}

// succeeds is also false for a killed container.
func (c *container) succeeds(commands string) bool {
	if _, err := fmt.Fprintf(c.input, "%s; echo $?\n", commands); err != nil {
		return false
	}
	status, err := c.output.ReadString('\n')
	return err == nil && status == "0\n"
}

func (c *container) String() string { return c.named("bash") }

func (c *container) named(command string) string {
	return fmt.Sprintf("%s (PID %d)", command, c.cmd.Process.Pid)
}

func (c *container) stop() {
	_ = c.cmd.Process.Kill() // it may have ended
	_ = c.cmd.Wait()
}

// joinPod puts a container into the cgroup of a pod, and creates that pod's directory for logs.
func (c *container) joinPod(uid string) {
	c.t.Helper()
	group, logs := "/opt/kubepods-pod"+strings.ReplaceAll(uid, "-", "_")+".slice", "/var/log/pods/shop_db-0_"+uid
	if !c.succeeds(fmt.Sprintf("mount -t cgroup2 none /opt && mkdir -p %s %s && echo $$ >%[1]s/cgroup.procs", group, logs)) {
		c.t.Fatal("cannot join the cgroup")
	}
}
