//go:build guest && long

package backup

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// acl is u::rwx,u:1000:r--,g::r-x,m::r-x,o::--- in the form of linux/posix_acl_xattr.h.
const acl = "\x02\x00\x00\x00" + "\x01\x00\x07\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\xe8\x03\x00\x00" +
	"\x04\x00\x05\x00\xff\xff\xff\xff" + "\x10\x00\x05\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"

func (h *host) number(property, dataset string) int64 {
	n, err := strconv.ParseInt(h.sh("zfs", "get", "-Hpo", "value", property, dataset), 10, 64)
	check(h, err)
	return n
}

// fill writes files until there is no room.
func (h *host) fill(dir string) {
	for i := 0; ; i++ {
		err := os.WriteFile(fmt.Sprint(dir, "/filler", i), random(128<<10), 0o644)
		if errors.Is(err, unix.EDQUOT) || errors.Is(err, unix.ENOSPC) {
			h.sh("zpool", "sync", h.pool.Name)
			return
		}
		check(h, err)
	}
}

// The volumes inherit their properties from a parent that is lost with the host.
func TestFiles(t *testing.T) {
	h := newHost(t, newStore(t).serveS3())
	h.sh("zfs", "set", "acltype=posix", "xattr=sa", "snapdir=visible", h.pool.Parent())
	odd, full, empty := h.create("odd", "nfs", 8*mib), h.create("full", "nfs", 2*mib), h.create("empty", "nfs", 2*mib, "uid=7", "mode=2770")
	dir := odd.path()
	file := dir + "/\xff *\n"
	check(t, writeAt(file, 0, random(999)), os.Chown(file, 1000, 2000), os.Link(file, dir+"/link"), os.Symlink("/no/where", dir+"/symlink"),
		writeAt(dir+"/sparse", 16*mib, random(9)), unix.Chmod(dir+"/sparse", 0o6755), unix.Mkfifo(dir+"/fifo", 0o600), os.Mkdir(dir+"/closed", 0),
		unix.Mknod(dir+"/null", unix.S_IFCHR|0o666, 0x103), unix.Setxattr(dir, "system.posix_acl_default", []byte(acl), 0))
	for _, name := range []string{"system.posix_acl_access", "user.a", "trusted.b", "security.c"} {
		check(t, unix.Setxattr(file, name, []byte(acl), 0))
	}
	h.fill(full.path())
	full.wantProperty("available", "0")
	h.backup("run", 3)
	h.sh("zfs", "inherit", "snapdir", h.pool.Parent())
	want := map[*claim]string{odd: h.content(dir), full: h.content(full.path()), empty: h.content(empty.path())}

	h, _ = h.replace()
	for c, content := range want {
		h.wantContent(c.on(h).path(), content)
	}
	odd.on(h).wantProperty("refquota", fmt.Sprint(8*mib))
	if quota := h.number("refquota", full.on(h).dataset()); quota < 2*mib {
		t.Errorf("the full volume has a quota of %d", quota)
	}
	check(t, os.Remove(full.on(h).startPod()+"/filler0"))
}

func TestDisks(t *testing.T) {
	h := newHost(t, newStore(t).serveS3(), "old")
	xfs, ext4 := h.create("xfs", "xfs", 300*mib), h.create("ext4", "ext4", 16*mib, "encryption=on")
	raw, blank := h.create("raw", "block", 2*mib, "zfs.volblocksize=4K"), h.create("blank", "ext4", 16*mib)
	check(t, writeAt(raw.startPod(), 0, random(2*mib)))
	files, images := map[*claim]string{}, map[*claim]string{}
	for _, c := range []*claim{xfs, ext4} {
		file := c.startPod() + "/file"
		check(t, writeAt(file, 0, random(changeBytes)))
		files[c] = h.content(file)
	}
	h.stopPods()
	for _, c := range []*claim{xfs, ext4, raw, blank} {
		images[c] = h.content(c.path())
	}
	h.backup("run", 4)

	h, _ = h.replace()
	for c, image := range images {
		h.wantContent(c.on(h).path(), image)
	}
	if used := h.number("logicalreferenced", xfs.on(h).dataset()); used > 30*mib {
		t.Errorf("the thin disk uses %d bytes", used)
	}
	raw.on(h).wantProperty("volblocksize", "4096")
	ext4.on(h).wantProperty("encryption", "aes-256-gcm")
	for c, file := range files {
		h.wantContent(c.on(h).startPod()+"/file", file)
	}
	blank.on(h).startPod() // a node may still format it
}
