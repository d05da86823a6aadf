//go:build guest

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/shell"
	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// mapFile is Perl code that maps the file F for writing.
var mapFile = fmt.Sprintf("syscall(%d, 0, 4096, %d, %d, fileno F, 0) != -1 or die", unix.SYS_MMAP, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)

// perl returns a command that replaces a container's shell. The script must call ready.
func perl(script, file string) string {
	return shell.Quote([]string{"perl", "-e", `$| = 1; sub ready { print "0\n" } ` + script, file})
}

// startOnHost runs a script for perl in the mount namespace of the host.
func startOnHost(t *testing.T, script, file string) *container {
	t.Helper()
	return startContainer(t, fmt.Sprintf("exec nsenter --mount=/proc/%d/ns/mnt %s", os.Getpid(), perl(script, file)))
}

func (l *testVolume) tryRemove() error {
	_, err := controllerV0().DeleteVolume(deadline(l.t), &csiv0.DeleteVolumeRequest{VolumeId: l.id})
	return err
}

// A process that waits in mmap(2) holds the lock of its address space, so nobody can read its mappings.
func TestLocalVolumeDetachesBesideHungProcesses(t *testing.T) {
	nas := createV1(t, kinds[0], "nas", kinds[0].sizeBytes, nil, map[string]string{"mountOptions": "actimeo=0"}).temporary()
	nas.up()
	nas.writeSynced("remote")
	// With a writer on the server, the client gets no delegation, and must ask the server in mmap.
	defer must[*os.File](t, "open")(os.OpenFile(nas.info["share"]+"/data", os.O_RDWR, 0)).Close()
	script := "open F, '+<', shift or die; ready; <STDIN>; " + mapFile + "; sleep"
	onHost, otherPod := startOnHost(t, script, nas.data()), startContainer(t, "exec "+perl(script, nas.data()))
	dataset, disk := nearby(t, kinds[0]), nearby(t, kinds[1])
	dataset.up()
	disk.up()
	pod := dataset.startPod()
	agent := startContainer(t, "exec "+perl(script, nas.data())) // it has copies of the volumes' mounts
	if !pod.succeeds("exec " + perl(script, nas.data())) {
		t.Fatal("cannot start the pod's program")
	}
	speak := realhost.Silence(t, realdaemon.Address)
	defer speak()
	for _, c := range []*container{onHost, otherPod, pod, agent} {
		must[int](t, "start the mapping")(fmt.Fprintln(c.input))
		poll.Until(t, "the wait in mmap", func() bool {
			call, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", c.cmd.Process.Pid))
			return err == nil && strings.HasPrefix(string(call), fmt.Sprint(unix.SYS_MMAP, " "))
		})
	}

	err := dataset.tryUnpublish(dataset.node) // the kubelet is dead
	wantFailure(t, err, "by "+pod.named("perl"), "perhaps "+agent.named("perl"), "maps: timeout")
	if text := err.Error(); strings.Contains(text, onHost.named("perl")) || strings.Contains(text, otherPod.named("perl")) {
		t.Errorf("a process without the mount blocks the volume: %v", err)
	}
	disk.stopPod()
	dataset.nodeUnpublish()
	dataset.unstage()
	wantFailure(t, dataset.tryUnpublish(dataset.node), "by "+pod.named("perl")+":")
	tarn(t, "unpublish", "--force", dataset.id, "node-1")
	for _, c := range []*container{onHost, otherPod, agent} {
		if state := realhost.Sh(t, "grep", "State", fmt.Sprintf("/proc/%d/status", c.cmd.Process.Pid)); !strings.Contains(state, "disk sleep") {
			t.Errorf("%s no longer hangs: %s", c.named("perl"), state)
		}
	}
}

func TestLocalReaderBlocksOnlyADisk(t *testing.T) {
	const tail = "open F, '<', shift or die; ready; sleep"
	v := nearby(t, kinds[0])
	v.up()
	v.writeSynced("line")
	shipper := startContainer(t, "exec 7<"+v.data())
	v.stopPod()
	v.reattach(false)
	v.writeSynced("next")
	if !shipper.succeeds("grep -qa next <&7") {
		t.Error("the reader has lost its file")
	}

	v.reattach(true)
	onHost := startOnHost(t, tail, v.data())
	v.unpublish() // the kubelet is dead, and the reader keeps a leftover mount busy
	if v.isLocal() {
		t.Error("a leftover mount remains")
	}
	v.stopPod()
	wantFailure(t, v.tryRemove(), shipper.String(), onHost.named("perl"))
	shipper.stop()
	onHost.stop()

	disk := nearby(t, kinds[1])
	disk.up()
	disk.writeSynced("line")
	shipper = startContainer(t, "exec 7<"+disk.data())
	disk.nodeUnpublish()
	disk.unstage()
	wantFailure(t, disk.tryUnpublish(disk.node), shipper.String())
	shipper.stop()
}

// A log shipper on the host, or one with mountPropagation, keeps the pod's own mount busy.
func TestLocalPodEndsBesideAReader(t *testing.T) {
	v := nearby(t, kinds[0]).sharingMounts()
	shipper := startContainer(t, "exec nsenter --mount=/proc/"+fmt.Sprint(os.Getpid())+"/ns/mnt unshare --mount --propagation=slave bash -c 'echo 0; exec bash'")
	v.up()
	v.writeSynced("line")
	if !shipper.succeeds("exec 7<" + v.data()) {
		t.Fatal("the shipper cannot open the file")
	}
	onHost := startOnHost(t, "open F, '<', shift or die; ready; sleep", v.data())
	writer := startOnHost(t, "open F, '>>', shift or die; ready; sleep", v.data())
	_, err := nodeV0().NodeUnpublishVolume(deadline(t), &csiv0.NodeUnpublishVolumeRequest{VolumeId: v.id, TargetPath: v.target()})
	if wantFailure(t, err, "still in use"); !v.isLocal() {
		t.Fatal("a writer's mount was removed")
	}
	writer.stop()

	realhost.Sh(t, "modprobe", "loop")
	realhost.Sh(t, "truncate", "--size=1M", v.target()+"/image")
	loop := strings.TrimSpace(realhost.Sh(t, "losetup", "--find", "--show", v.target()+"/image")) // it writes without a process
	_, err = nodeV0().NodeUnpublishVolume(deadline(t), &csiv0.NodeUnpublishVolumeRequest{VolumeId: v.id, TargetPath: v.target()})
	detachErr := v.tryUnpublish(v.node)
	realhost.Sh(t, "losetup", "--detach", loop)
	wantFailure(t, err, "still in use")
	wantFailure(t, detachErr, "leftover mount", "busy")
	v.up()

	nextPod := v.startPod() // it has its own mount
	v.nodeUnpublish()
	v.unstage()
	wantFailure(t, v.tryUnpublish(v.node), "by "+nextPod.String()+":")
	nextPod.stop()
	if v.unpublish(); !shipper.succeeds("grep -qa line <&7") {
		t.Error("the reader has lost its file")
	}
	shipper.stop()
	onHost.stop()
}

func TestLocalBindMountOfAnAdministratorStays(t *testing.T) {
	v := nearby(t, kinds[0])
	v.up()
	v.writeSynced("kept")
	bind := v.dir + "/administrator"
	realhost.Sh(t, "mount", "--mkdir", "--bind", "--make-private", v.info["share"], bind)
	v.nodeUnpublish()
	_, err := nodeV0().NodeUnstageVolume(deadline(t), &csiv0.NodeUnstageVolumeRequest{VolumeId: v.id, StagingTargetPath: v.staging()})
	wantFailure(t, err, bind, "unmount it")
	realhost.Sh(t, "umount", bind)

	realhost.Sh(t, "mount", "--bind", "--make-slave", v.info["share"], bind)
	v.stopPod()
	v.up()
	realhost.Sh(t, "umount", bind)

	realhost.Sh(t, "mount", "--bind", v.info["share"], bind)
	administrator := startContainer(t, "cd "+bind)
	v.stopPod()
	v.reattach(false)
	v.reattach(true)

	pod := startContainer(t, "mount --bind "+bind+" /srv")
	wantFailure(t, v.tryUnpublish(v.node), "by "+pod.String()+":")
	if tarn(t, "unpublish", "--force", v.id, "node-1"); !administrator.succeeds("test -e data") || v.isLocal() {
		t.Error("--force must end the pod and its mounts, and nothing else")
	}
	administrator.stop()
	v.stopPod()
	wantFailure(t, v.tryRemove(), "the mount at "+bind)
	realhost.Sh(t, "umount", bind)
}
