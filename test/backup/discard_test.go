//go:build guest && long

package backup

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func (h *host) filesystemBytes(dir string) int64 {
	var s unix.Statfs_t
	check(h, unix.Statfs(dir, &s))
	return int64(s.Blocks) * s.Bsize
}

// The claims have grown since their backups, and the host is lost. The test passes their sizes as the plugin does.
func TestGrowAfterALostHost(t *testing.T) {
	h := newHost(t, newStore(t), "old")
	claims := []*claim{h.create("data", "nfs", 32*mib), h.create("db", "ext4", 32*mib, "encryption=on", "relock=onUnpublish")}
	for _, c := range claims {
		check(t, os.WriteFile(c.startPod()+"/file", []byte(c.name), 0o644))
	}
	h.stopPods()
	h.backup("run", 2)
	h.destroy()

	h = newHost(t, h.target, "new")
	const restore, grownBytes = "restore shop/data shop/db", 96 * mib
	grow := fmt.Sprintf("backup grow %s=%d %s=%[2]d", claims[0].id, grownBytes, claims[1].id)
	h.backup(restore, 2)
	h.tarn(grow)
	disk := claims[1].on(h)
	disk.wantProperty("written#tarn-restored", "0")
	h.backup(restore, 2)
	h.sh("zfs", "destroy", disk.dataset()+"#tarn-restored") // as after a crash in the middle of its renewal
	h.backup(restore, 2)
	h.tarn(grow)
	for _, c := range claims {
		pod := c.on(h).startPod()
		text, err := os.ReadFile(pod + "/file")
		if bytes := h.filesystemBytes(pod); err != nil || string(text) != c.name || bytes < grownBytes*3/4 {
			t.Errorf("%s has %d bytes and the text %q: %v", c.name, bytes, text, err)
		}
	}
}

func TestDiscard(t *testing.T) {
	h := newHost(t, newStore(t), "main")
	for _, original := range []*claim{h.create("data", "nfs", 8*mib), h.create("db", "block", 2*mib, "encryption=on")} {
		want, name := original.change(), "shop/"+original.name
		h.backup("run "+name, 1)
		restoreAs := func(claim string) *claim {
			return original.from(h.backup("restore "+name+" --as "+claim+"-"+original.name, 1)[0])
		}
		h.refuses("backup discard --yes "+name, "not a trial copy")

		untouched := restoreAs("untouched")
		h.backup("run "+untouched.id, 1)
		h.wantText(h.tarn("backup discard --yes "+untouched.id), "destroyed volume")
		h.wantText(h.tarn("backup discard --yes "+untouched.id), "nothing to discard")
		if left := h.datasets() + h.tarn("backup list"); strings.Contains(left, strings.TrimPrefix(untouched.dataset(), h.pool.Parent())) {
			t.Errorf("the untouched copy has left something:\n%s", left)
		}

		// A read of a file changes its access time, as in docs/getting-started.md.
		used := restoreAs("used")
		if pod := used.startPod(); used.kind == "nfs" {
			_, err := os.ReadFile(pod + "/file")
			check(t, err)
		} else {
			check(t, writeAt(pod, 0, random(4096)))
		}
		h.refuses("backup discard --yes "+used.id, "is published")
		h.stopPods()
		content, uuid := h.content(used.path()), used.property("tarn:uuid")
		h.backup("run "+used.id, 1)
		t.Log(h.tarn("backup discard --dry-run --json " + used.id))
		h.wantText(h.tarn("backup discard --yes "+used.id), "to the trash")
		h.wantText(h.tarn("backup list"), uuid)
		h.tarn("trash restore " + uuid)
		used.startPod()
		h.wantContent(used.path(), content)
		h.stopPods()

		h.wantContent(original.path(), want)
		h.wantContent(restoreAs("last").path(), want)
	}
}
