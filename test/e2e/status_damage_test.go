//go:build guest

package e2e

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// dataBlock matches the offset of a block of data in the output of zdb(8).
var dataBlock = regexp.MustCompile(`(?m)^ +0 +L0 +(?:DVA\[0\]=<)?0:([0-9a-f]+):`)

// writeAndRot writes a block to a file or a zvol, and then overwrites that block on the pool's only disk.
func writeAndRot(t *testing.T, pool *realhost.BreakablePool, dataset, file string) {
	t.Helper()
	const labelBytes = 4 << 20 // VDEV_LABEL_START_SIZE in include/sys/vdev_impl.h
	overwrite := func(name string, offset int64) os.FileInfo {
		f := must[*os.File](t, "open "+name)(os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o600))
		block := make([]byte, 4096)
		rand.Read(block)
		_, err := f.WriteAt(block, offset)
		info, unread := f.Stat()
		if err := errors.Join(err, unread, f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
		return info
	}
	object := uint64(1) // ZVOL_OBJ
	if info := overwrite(file, 0); info.Mode().IsRegular() {
		object = info.Sys().(*syscall.Stat_t).Ino
	}
	realhost.Sh(t, "zpool", "sync", pool.Name)
	out := realhost.Sh(t, "zdb", "-e", "-p", pool.Device(), "-ddddd", dataset, fmt.Sprint(object))
	m := dataBlock.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("zdb lists no block:\n%s", out)
	}
	overwrite(pool.Device(), labelBytes+must[int64](t, "parse the offset")(strconv.ParseInt(m[1], 16, 64)))
}

func TestStatusReportsPermanentErrors(t *testing.T) {
	const parent, reason = "rotten/csi", "DataDamaged"
	pool := realhost.NewBreakablePool(t, "rotten", "-O", "compression=off", "-o", "ashift=12", "-m", filepath.Join(t.TempDir(), "pool"))
	realhost.Sh(t, "zfs", "create", parent)
	startWatchful(t, parent, realdaemon.OneHost)
	share := kinds[0]
	share.parameters = map[string]string{"protocol": "nfs", "csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": "photos"}
	create(t, share, "share")
	create(t, kinds[0], "intact")
	disk := kinds[3]
	disk.parameters = map[string]string{"protocol": "iscsi"}
	create(t, disk, "disk")
	scrub := func() { realhost.Sh(t, "zpool", "scrub", "-w", pool.Name) }
	mountpoint := func(dataset string) string {
		if realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "mounted", dataset) != "yes\n" {
			realhost.Sh(t, "zfs", "mount", dataset)
		}
		return strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "mountpoint", dataset))
	}
	photo := filepath.Join(mountpoint(parent+"/share"), "photo")
	if got := messagesOf(t, reason); got != "" {
		t.Fatalf("an intact pool has the problem %q", got)
	}

	writeAndRot(t, pool, parent+"/share", photo)
	writeAndRot(t, pool, parent+"/disk", realhost.Device(t, parent+"/disk"))
	scrub()
	realhost.Sh(t, "zfs", "snapshot", parent+"/disk@s")
	if got := awaitProblem(t, reason, "volumes p/disk, p/share (shop/photos)", "zpool scrub rotten"); strings.Contains(got, "p/intact") {
		t.Errorf("got %q", got)
	}
	if state := realhost.Sh(t, "zpool", "list", "-H", "-o", "health", pool.Name); state != "ONLINE\n" {
		t.Errorf("the pool is %s", state)
	}
	if strings.Contains(host.Daemon.Log(), "zpool status") {
		t.Error("the daemon has started a process to read the errors")
	}

	t.Log("a suspended pool keeps its problem, and stalls neither the status nor the daemon's exit")
	pool.Break()
	written := make(chan error, 1)
	go func() {
		written <- errors.Join(os.WriteFile(photo+"2", nil, 0o600), realhost.Run("zpool", "sync", pool.Name))
	}()
	poll.Until(t, "the pool is suspended", pool.Suspended)
	awaitProblem(t, "PoolSuspended", "suspended")
	awaitProblem(t, reason, "p/share")
	if messagesOf(t, "OperationOverdue") != "" || strings.Contains(host.Daemon.Log(), "cannot read the errors") {
		t.Error("a reading of the errors hangs or fails")
	}
	withoutDaemon(t, func() {
		pool.Heal()
		t.Log("the write has ended:", <-written)
	})
	realhost.Sh(t, "zpool", "wait", "-t", "resilver", pool.Name)
	scrub() // the end of any scan drops the errors that it has not seen (spa_errlog_rotate in module/zfs/dsl_scan.c)

	t.Log("a standby names the command that repairs it")
	mark := strings.TrimSpace(realhost.Sh(t, "zfs", "get", "-H", "-o", "value", "tarn:driver", parent))
	realhost.Sh(t, "zfs", "set", "tarn:driver=standby of "+mark, parent)
	awaitProblem(t, reason, "standby pool p", "volumes p/disk, p/share", "tarn pool resend p VOLUME")
	realhost.Sh(t, "zfs", "destroy", "-r", parent+"/disk") // as a resend does
	awaitProblem(t, reason, "volume p/share", "tarn pool resend p share")

	t.Log("the problem ends after the repair")
	if err := os.Remove(photo); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "zpool", "sync", pool.Name)
	scrub()
	scrub()
	awaitProblem(t, reason)

	t.Log("a volume without its key, as on a standby")
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, make([]byte, 32), 0o600); err != nil {
		t.Fatal(err)
	}
	realhost.Sh(t, "zfs", "create", "-o", "encryption=on", "-o", "keyformat=raw", "-o", "keylocation=file://"+key, parent+"/locked")
	writeAndRot(t, pool, parent+"/locked", filepath.Join(mountpoint(parent+"/locked"), "secret"))
	realhost.Sh(t, "zfs", "unmount", "-u", parent+"/locked")
	scrub()
	awaitProblem(t, reason, "permanent errors")
}
