//go:build guest && long

package backup

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/unpack"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

func TestBrowse(t *testing.T) {
	h := newHost(t, newStore(t), "kms")
	c := h.create("data", "nfs", 8*mib, "encryption=on", "relock=onUnpublish")
	c.publish()
	dir, outside := c.path()+"/dir", t.TempDir()
	check(t, os.Mkdir(dir, 0o755), writeAt(dir+"/\xff*", 0, random(changeBytes)), writeAt(c.path()+"/large", 16*mib, random(1)),
		writeAt(outside+"/secret", 0, random(1)), os.Symlink(outside, dir+"/out"), unix.Mkfifo(dir+"/fifo", 0o600))
	want := h.content(dir + "/\xff*")
	h.sh("zfs", "snapshot", c.dataset()+"@foreign")
	made, err := h.controller().CreateSnapshot(h.deadline(), &csi.CreateSnapshotRequest{Name: "s", SourceVolumeId: c.id})
	check(t, err)
	h.backup("run", 1)
	check(t, os.RemoveAll(dir))
	h.stopPods()

	wantFiles := func(source string) {
		h.refuses("files list "+source, "pass --plaintext")
		source += " --plaintext"
		h.refuses("files get "+source+" dir/out/secret", "behind a symbolic link")
		list := h.tarn("files list --recursive " + source)
		if t.Log(list); !strings.Contains(list, "dir/fifo") || strings.Contains(list, "secret") {
			t.Error("the list lacks the FIFO, or has followed the link")
		}
		to := t.TempDir()
		summary, err := unpack.Tar(strings.NewReader(h.tarn("files get "+source+" dir")), to, func(text string) { t.Log(text) })
		if check(t, err); summary.Files != 1 {
			t.Errorf("fetched %d files", summary.Files)
		}
		h.wantContent(to+"/dir/\xff*", want)
	}
	wantFiles("shop/data --snapshot s")
	c.wantProperty("keystatus", "unavailable")

	h.wantError(c.stallRead("s", func() {
		h.ok(h.controller().DeleteSnapshot(h.deadline(), &csi.DeleteSnapshotRequest{SnapshotId: made.GetSnapshot().GetSnapshotId()}))
	}), "interrupted by the deletion of its snapshot")
	h.wantError(c.stallRead("foreign", func() {
		h.ok(h.controller().DeleteVolume(h.deadline(), &csi.DeleteVolumeRequest{VolumeId: c.id}))
	}), "interrupted by the deletion of the volume")
	wantFiles("shop/data")
}

// stallRead fetches a whole snapshot, and stops reading while it calls meanwhile.
func (c *claim) stallRead(snapshot string, meanwhile func()) error {
	root, err := realdaemon.Root()
	check(c, err)
	args := []string{"files", "get", c.id, "/", "--snapshot", snapshot, "--plaintext", "--pool", c.daemon.Pool, "--endpoint", c.daemon.Endpoint(),
		"--address", realdaemon.Address, "--node-name", "node-1", "--node-address", realdaemon.Address}
	var stderr strings.Builder
	get := exec.CommandContext(c.deadline(), root+"/bin/tarn", append(args, c.daemon.Args...)...)
	get.Stderr = &stderr
	stdout, err := get.StdoutPipe()
	check(c, err, get.Start())
	archive := bufio.NewReader(stdout)
	if _, err := archive.Peek(1); err == nil {
		meanwhile()
	}
	if _, err := unpack.Tar(archive, c.TempDir(), func(string) {}); !errors.Is(err, unpack.ErrTruncated) {
		c.Errorf("the interrupted archive gives %v", err)
	}
	if err := get.Wait(); err != nil {
		return fmt.Errorf("%w: %s", err, &stderr)
	}
	return nil
}
