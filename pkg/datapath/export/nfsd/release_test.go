package nfsd

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/test/poll"
)

// A client's info and states files from Linux 6.1, with states on device 0:30.
const (
	info = `clientid: 0x7f2fe2ac6b0cdf7f
address: "127.0.0.1:754"
status: confirmed
seconds from last renew: 1
name: "Linux NFSv4.2 worker-1"
minor version: 2
Implementation domain: "kernel.org"
Implementation name: "Linux 6.1.0-50-amd64 #1 SMP PREEMPT_DYNAMIC Debian 6.1.176-1 (2026-07-02) x86_64"
Implementation time: [0, 0]
callback state: UP
callback address: 127.0.0.1:0
`
	states = `- 0x000000017fdf0c6bace22f7f02000000: { type: open, access: r-, deny: --, superblock: "00:1e:2", filename: "/file "q".txt", owner: "open id:\x00\x00\x00#\x00\x00\x00\x00\x00\x00\x00\x13#\xeaS\xe6" }
- 0x000000017fdf0c6bace22f7f03000000: { type: open, access: -w, deny: --, superblock: "00:1f:3", filename: "/w", owner: "open id:\x00\x00\x00#\x00\x00\x00\x00\x00\x00\x00\x13#\xeaS\xe6" }
- 0x000000017fdf0c6bace22f7f04000000: { type: deleg, access: r, superblock: "00:1f:2", filename: "/read.txt" }
`
)

// host is a Releaser whose /proc is a temporary directory.
type host struct {
	*testing.T
	*Releaser
}

func newHost(t *testing.T) host {
	t.Helper()
	return host{t, &Releaser{caches{t.TempDir()}}}
}

func (h host) write(path, text string) {
	h.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		h.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		h.Fatal(err)
	}
}

func (h host) read(path string) string {
	h.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		h.Fatal(err)
	}
	return string(raw)
}

// client creates a fake NFS client with states on the device of dir.
func (h host) client(id, address, dir string) (ctl string) {
	h.Helper()
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		h.Fatal(err)
	}
	base := filepath.Join(h.proc, "fs/nfsd/clients", id)
	h.write(filepath.Join(base, "info"), strings.ReplaceAll(info, "127.0.0.1:754", address))
	device := strconv.FormatUint(uint64(unix.Major(st.Dev)), 16) + ":" + strconv.FormatUint(uint64(unix.Minor(st.Dev)), 16)
	if len(device[:strings.IndexByte(device, ':')]) == 1 {
		device = "0" + device
	}
	if i := strings.IndexByte(device, ':'); len(device)-i == 2 {
		device = device[:i+1] + "0" + device[i+1:]
	}
	h.write(filepath.Join(base, "states"), strings.ReplaceAll(states, "00:1e", device))
	ctl = filepath.Join(base, "ctl")
	h.write(ctl, "")
	return ctl
}

func TestHoldsFile(t *testing.T) {
	h := newHost(t)
	path := filepath.Join(h.proc, "states")
	h.write(path, states)
	for _, c := range []struct {
		major, minor uint32
		file         string
		holds        bool
	}{
		{0, 0x1e, `/file "q".txt`, true},
		{0, 0x1f, "/w", true},
		{0, 0x1, "", false},
		{0x1e, 0, "", false},
	} {
		file, holds, err := holdsFile(path, c.major, c.minor)
		if err != nil || holds != c.holds || file != c.file {
			t.Errorf("%d:%d: %q, %t, %v", c.major, c.minor, file, holds, err)
		}
	}
	h.write(path, states[strings.LastIndex(states, "- "):])
	if file, holds, err := holdsFile(path, 0, 0x1f); !holds || file != "/read.txt" || err != nil {
		t.Errorf("a delegation: %q, %t, %v", file, holds, err)
	}
}

func TestLostClientIsExpiredAlthoughItsAddressIsInUse(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	ctl := h.client("1", "127.0.0.1:754", dir)
	h.write(filepath.Join(filepath.Dir(ctl), "info"), strings.Replace(info, "confirmed", "courtesy", 1))
	if err := h.dropClientState(dir, []netip.Addr{netip.MustParseAddr("127.0.0.1")}); err != nil || h.read(ctl) != "expire\n" {
		t.Errorf("got %v and the command %q", err, h.read(ctl))
	}
}

func TestClientOfAnotherDriversShareKeepsItsLocks(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	ctl := h.client("1", "127.0.0.1:754", dir)
	if err := h.dropClientState(dir, []netip.Addr{netip.IPv4Unspecified()}); err == nil || h.CheckIdle(dir) == nil || h.read(ctl) != "" {
		t.Errorf("got %v and the command %q", err, h.read(ctl))
	}
}

func TestClientAddress(t *testing.T) {
	h := newHost(t)
	path := filepath.Join(h.proc, "info")
	for in, want := range map[string]string{
		"127.0.0.1:754": "127.0.0.1", "[::1]:703": "::1", "[2001:db8::12]:1": "2001:db8::12", "[::ffff:192.0.2.1]:9": "192.0.2.1", "192.0.2.7": "192.0.2.7",
	} {
		h.write(path, strings.ReplaceAll(info, "127.0.0.1:754", in))
		if got, err := clientAddress(path); err != nil || got.String() != want {
			t.Errorf("%s: %v, %v", in, got, err)
		}
	}
	h.write(path, "clientid: 0x1\n")
	if _, err := clientAddress(path); err == nil {
		t.Error("an address came from nothing")
	}
}

func TestClientsWithoutAPublicationAreExpired(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	unlock := filepath.Join(h.proc, "fs/nfsd/unlock_filesystem")
	h.write(unlock, "")
	dead, alive := h.client("3", "192.0.2.1:754", dir), h.client("4", "[2001:db8::2]:754", dir)
	err := h.ReleaseFilesystem(t.Context(), dir, []netip.Addr{netip.MustParseAddr("2001:db8::2"), netip.MustParseAddr("192.0.2.9")})
	if err == nil || !strings.Contains(err.Error(), "2001:db8::2") || !strings.Contains(err.Error(), "q") {
		t.Errorf("the client that is alive and its file are not named: %v", err)
	}
	if h.read(dead) != "expire\n" || h.read(alive) != "" {
		t.Errorf("ctl of the dead client is %q, of the other %q", h.read(dead), h.read(alive))
	}
	if got := h.read(unlock); got != "" {
		t.Errorf("unlock_filesystem got %q, which costs the other client its locks", got)
	}
	if err := h.ReleaseFilesystem(t.Context(), dir, nil); err != nil || h.read(unlock) != escapeWord(dir)+"\n" {
		t.Errorf("unlock_filesystem got %q: %v", h.read(unlock), err)
	}
}

func TestClientsOnOtherFilesystemsAreLeft(t *testing.T) {
	h := newHost(t)
	ctl := h.client("3", "192.0.2.1:754", "/proc")
	if err := h.ReleaseFilesystem(t.Context(), t.TempDir(), nil); err != nil {
		t.Error(err)
	}
	if h.read(ctl) != "" {
		t.Error("a client without state on the filesystem was expired")
	}
}

func TestWithoutAServerThereIsNothingToRelease(t *testing.T) {
	if err := newHost(t).ReleaseFilesystem(t.Context(), t.TempDir(), nil); err != nil {
		t.Error(err)
	}
}

func TestEscapedWords(t *testing.T) {
	for _, path := range []string{"/tank/a b", `/a\b`, "/tab\there", "/ü"} {
		if got := mount.Unescape(escapeWord(path)); got != path || strings.ContainsAny(escapeWord(path), " \t\n") {
			t.Errorf("%q became %q", path, got)
		}
	}
}

// exported puts an entry of dir into the caches; flushed is the second of the
// last flush.
func (h host) exported(dir string, flushed int64) {
	h.Helper()
	base := filepath.Join(h.proc, "net/rpc")
	h.write(filepath.Join(base, "nfsd.export/content"), "#path domain(flags)\n# "+escapeWord(dir)+"\t127.0.0.1(rw,no_root_squash)\n")
	h.write(filepath.Join(base, "nfsd.fh/content"), "#domain fsidtype fsid [path]\n# 127.0.0.1 6 0x07f9 "+escapeWord(dir)+"\n")
	for _, cache := range exportCaches() {
		h.write(filepath.Join(base, cache, "flush"), strconv.FormatInt(flushed, 10)+"\n")
	}
}

func TestStaleExportsAreFlushedWhenTheKernelCleans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, dir := newHost(t), filepath.Join(t.TempDir(), "a b")
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		flushed := time.Now().Unix() + 1
		h.exported(dir, flushed)
		last := filepath.Join(h.proc, "net/rpc/nfsd.export/flush")
		at := make(chan int64, 1)
		go func() {
			defer close(at)
			if err := poll.Wait(t.Context(), "a flush", poll.Done(func() (bool, error) {
				raw, err := os.ReadFile(last)
				return string(raw) != strconv.FormatInt(flushed, 10)+"\n", err
			})); err != nil {
				t.Error(err)
				return
			}
			for _, cache := range exportCaches() {
				_ = os.WriteFile(filepath.Join(h.proc, "net/rpc", cache, "content"), []byte("#path domain(flags)\n"), 0o644)
			}
			at <- time.Now().Unix()
		}()
		if err := h.ReleaseFilesystem(t.Context(), dir, nil); err != nil {
			t.Error(err)
		}
		if second := <-at; second <= flushed {
			t.Errorf("it was flushed in second %d, and the last flush was in %d", second, flushed)
		}
	})
}

func TestAFlushFarAheadIsNotWaitedForBeyondTheDeadline(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	h.exported(dir, time.Now().Unix()+1000)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err := h.ReleaseFilesystem(ctx, dir, nil)
	if err == nil || !strings.Contains(err.Error(), dir+" from the kernel's export cache yet") {
		t.Errorf("%v", err)
	}
}

func TestUnlockWithAStoppedServer(t *testing.T) {
	h := newHost(t)
	threads, unlock := filepath.Join(h.proc, "fs/nfsd/threads"), filepath.Join(h.proc, "fs/nfsd/unlock_filesystem")
	h.write(threads, "0\n")
	h.write(unlock, "")
	if err := h.ReleaseFilesystem(t.Context(), t.TempDir(), nil); err != nil || h.read(unlock) != "" {
		t.Errorf("%v; unlock_filesystem got %q", err, h.read(unlock))
	}
}

// Linux 6.19 returns EINVAL if the server stops just before the write.
func TestUnlockAcceptsOnlyEINVAL(t *testing.T) {
	// The first file rejects a path with EINVAL, the second with ENOSPC.
	for file, ok := range map[string]bool{"/proc/self/oom_score_adj": true, "/dev/full": false} {
		h := newHost(t)
		h.write(filepath.Join(h.proc, "fs/nfsd/threads"), "8\n")
		if err := os.Symlink(file, filepath.Join(h.proc, "fs/nfsd/unlock_filesystem")); err != nil {
			t.Fatal(err)
		}
		if err := h.ReleaseFilesystem(t.Context(), t.TempDir(), nil); (err == nil) != ok {
			t.Errorf("%s: %v", file, err)
		}
	}
}

// A node cannot close the files of an ended publication, and its other mounts renew its lease.
func TestClientWithoutOtherStateIsExpiredAlthoughItsAddressIsInUse(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	ctl := h.client("1", "127.0.0.1:754", dir)
	path := filepath.Join(filepath.Dir(ctl), "states")
	first, _, _ := strings.Cut(h.read(path), "\n")
	h.write(path, first+"\n")
	if err := h.dropClientState(dir, []netip.Addr{netip.MustParseAddr("127.0.0.1")}); err != nil || h.read(ctl) != "expire\n" {
		t.Errorf("got %v and the command %q", err, h.read(ctl))
	}
}

func TestANewPublicationReleasesOnlyEndedState(t *testing.T) {
	const node, volumeDir = "192.0.2.1", "/proc" // any mount point will do
	for name, c := range map[string]struct {
		address, stateOn, exportedTo, options string
		hasLapsed, isShared                   bool
		wantsExpiry, wantsUnlock              bool
	}{
		"a node without other volumes":    {address: node, stateOn: volumeDir, wantsExpiry: true},
		"a node with another volume":      {address: node, stateOn: volumeDir, exportedTo: node},
		"a share for the node's network":  {address: node, stateOn: volumeDir, exportedTo: "192.0.2.0/24"},
		"NFS 3":                           {address: node, stateOn: "/", options: "vers=3", wantsUnlock: true},
		"NFS 3 on a shared volume":        {address: node, stateOn: "/", options: "vers=3", isShared: true},
		"NFS 3 after a client of NFS 4":   {address: "192.0.2.2", stateOn: volumeDir, options: "vers=3"},
		"another node":                    {address: "192.0.2.2", stateOn: volumeDir, hasLapsed: true},
		"a lost node with former volumes": {address: node, stateOn: "/", hasLapsed: true, wantsExpiry: true},
		"a lost node with another volume": {address: node, stateOn: "/", hasLapsed: true, exportedTo: node},
		"a node that reclaims its state":  {address: node, stateOn: "/"},
	} {
		t.Run(name, func(t *testing.T) {
			paths := PathsBelow(t.TempDir())
			h := host{t, &Releaser{caches{paths.Proc}}}
			ctl, unlock := h.client("1", c.address+":754", c.stateOn), filepath.Join(h.proc, "fs/nfsd/unlock_filesystem")
			h.write(unlock, "")
			if c.hasLapsed {
				path := filepath.Join(filepath.Dir(ctl), "info")
				h.write(path, strings.Replace(h.read(path), "confirmed", "courtesy", 1))
			}
			if c.exportedTo != "" {
				path := filepath.Join(filepath.Dir(ctl), "states")
				h.write(path, strings.ReplaceAll(h.read(path), "00:1f", "fff:1f")) // no filesystem of this machine has that number
				h.write(paths.Etab, "/other\t"+c.exportedTo+"(rw)\n")
			}
			v := export.Volume{Source: volumeDir}
			if c.isShared {
				v.Grants = []export.Grant{{Node: "other"}}
			}
			client := export.Client{Node: volume.NodeID{Addresses: []netip.Addr{netip.MustParseAddr(node)}}, MountOptions: []string{c.options}}
			err := New(nil, paths, "main", quiet.Logger()).ReleaseEnded(t.Context(), v, client)
			if isExpired, isUnlocked := h.read(ctl) != "", h.read(unlock) != ""; err != nil || isExpired != c.wantsExpiry || isUnlocked != c.wantsUnlock {
				t.Errorf("expired: %t, unlocked: %t, error: %v", isExpired, isUnlocked, err)
			}
		})
	}
}

func TestStateOnALostVolumeProtectsNoOtherState(t *testing.T) {
	h := newHost(t)
	onVolume, onOther := filepath.Dir(h.client("1", "192.0.2.1:754", "/proc")), filepath.Dir(h.client("2", "192.0.2.1:754", "/dev"))
	first, _, _ := strings.Cut(h.read(onVolume+"/states"), "\n")
	second, _, _ := strings.Cut(h.read(onOther+"/states"), "\n")
	h.write(onVolume+"/states", first+"\n"+second+"\n")
	for exported, want := range map[string]bool{"/idle": false, "/proc": false, "/dev": true, "/dev/share": true, "/": true} {
		if got := usesOtherExports(onVolume, "/proc", []string{exported}); got != want {
			t.Errorf("with an export of %s: got %t, want %t", exported, got, want)
		}
	}
}
