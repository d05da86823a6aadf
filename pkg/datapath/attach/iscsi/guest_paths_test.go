//go:build guest

package iscsi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	testpoll "github.com/tarn-csi/tarn/test/poll"
)

const linkA, linkB = "127.0.0.2:3260", "127.0.0.3:3260"

// cutOnly silently drops the packets of the given portals, and restores all others.
func cutOnly(t *testing.T, portals ...string) {
	t.Helper()
	rules := "add table ip links; delete table ip links"
	for _, p := range portals {
		host, _, _ := strings.Cut(p, ":")
		rules += fmt.Sprintf("; add table ip links; add chain ip links in { type filter hook input priority 0; }"+
			"; add rule ip links in ip daddr %s drop; add rule ip links in ip saddr %[1]s drop", host)
	}
	realhost.Sh(t, "nft", rules)
}

// pathDisk is a disk with a path on each of two links.
type pathDisk struct {
	lio
	node interface {
		attach.DiskAttacher
		attach.PathKeeper
		attach.Severer
	}
	published attach.Target
	device    string
	rounds    atomic.Int64
}

func newPathDisk(t *testing.T) *pathDisk {
	var log bytes.Buffer
	d := &pathDisk{lio: export(t, size, linkA, linkB).allow(guestInitiator, &mutual), node: guestAttacher(&log)}
	d.published = d.target(linkA, linkB)
	d.published.Multipath = true
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(&log, realhost.Sh(t, "dmesg", "--level", "err,warn"), realhost.Sh(t, "dmsetup", "status"))
		}
		d.detach()
		cutOnly(t)
	})
	return d
}

func (d *pathDisk) check(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

func (d *pathDisk) attach() {
	d.t.Helper()
	begin := time.Now()
	device, err := d.node.Attach(guestContext(d.t), d.published, &mutual)
	if d.device = device.Path; err != nil || !strings.HasPrefix(d.device, "/dev/dm-") {
		d.t.Fatalf("attached %q: %v", d.device, err)
	}
	d.t.Logf("attached in %s", time.Since(begin))
}

func (d *pathDisk) detach() {
	ctx, cancel := context.WithTimeout(context.Background(), 90*time.Second) // below the outage
	defer cancel()
	begin := time.Now()
	if err := d.node.Detach(ctx, d.published); err != nil {
		d.t.Error(err)
	}
	d.t.Logf("detached in %s", time.Since(begin))
	d.nothingLeft("detach")
	claimed, _ := os.ReadFile("/etc/multipath/wwids")
	left := realhost.Sh(d.t, "dmsetup", "ls") + realhost.Sh(d.t, "find", "/etc/multipath/")
	if strings.Contains(left, d.serial[:25]) || bytes.Contains(claimed, []byte("/"+wwidOf(d.published))) {
		d.t.Errorf("left behind: %s%s", left, claimed)
	}
}

// awaitMissing restores paths as the node does, until only the given ones are missing.
func (d *pathDisk) awaitMissing(want ...string) {
	d.t.Helper()
	testpoll.Within(testpoll.DefaultLimit).Every(time.Second).Retry(d.t, "the paths", func() error {
		got, err := d.node.MissingPaths(d.t.Context(), d.published)
		if !slices.Equal(got, want) {
			err = fmt.Errorf("missing %v, want %v: %v", got, want, err)
		} else if status := realhost.Sh(d.t, "dmsetup", "status", wwidOf(d.published)); len(want) == 0 && strings.Contains(status, " F ") {
			err = errors.New(status)
		}
		return errors.Join(err, d.node.RestorePaths(d.t.Context(), d.published))
	})
	d.t.Logf("%s: missing %v", time.Now().Format(time.TimeOnly), want)
}

// verifyOnce writes more than one block of the zvol, and reads it back.
func (d *pathDisk) verifyOnce(f *os.File) error {
	const length = 64 << 10
	buffer, err := unix.Mmap(-1, 0, 2*length, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer unix.Munmap(buffer)
	n := d.rounds.Load()
	copy(buffer, bytes.Repeat([]byte{byte(n + 1)}, length))
	if _, err = f.WriteAt(buffer[:length], n%32*length); err == nil {
		_, err = f.ReadAt(buffer[length:], n%32*length)
	}
	if err == nil && !bytes.Equal(buffer[:length], buffer[length:]) {
		err = errors.New("the data differs")
	}
	d.rounds.Add(1)
	return err
}

func (d *pathDisk) open() *os.File {
	f, err := os.OpenFile(d.device, os.O_RDWR|unix.O_DIRECT, 0)
	d.check(err)
	d.t.Cleanup(func() { f.Close() })
	return f
}

// underIO runs steps while a writer verifies its data.
func (d *pathDisk) underIO(steps func()) {
	f := d.open()
	ctx, cancel := context.WithCancel(d.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		defer f.Close()
		for retry.Sleep(ctx, 500*time.Millisecond) {
			if err := d.verifyOnce(f); err != nil {
				d.t.Errorf("the writer failed: %v", err)
				return
			}
		}
	})
	defer func() {
		if cancel(); d.t.Failed() {
			d.t.Log(d.node.Sever(d.t.Context(), d.published)) // releases the writer
		}
		writer.Wait()
	}()
	steps()
}

// awaitIO returns the time until the writer has completed two further rounds.
func (d *pathDisk) awaitIO(after string) time.Duration {
	d.t.Helper()
	begin, before := time.Now(), d.rounds.Load()
	testpoll.Until(d.t, "I/O after "+after, func() bool { return d.rounds.Load() >= before+2 || d.t.Failed() })
	d.t.Logf("I/O continues %s after %s", time.Since(begin), after)
	return time.Since(begin)
}

func (d *pathDisk) wantLargeRequests() {
	d.t.Helper()
	dir := strings.Replace(d.device, "/dev/", "/sys/block/", 1)
	if got := realhost.Sh(d.t, "sh", "-c", "cd "+dir+" && cat queue/max_sectors_kb slaves/*/queue/max_sectors_kb"); !slices.Equal(strings.Fields(got), []string{"1024", "1024", "1024"}) {
		d.t.Errorf("the limits of the map and its paths are %q", got)
	}
}

func TestGuestLatePathTakesOver(t *testing.T) {
	withMultipathd(t, "")
	d := newPathDisk(t)
	d.remove(d.tpgt() + "/np/" + linkA)
	d.attach()
	d.underIO(func() {
		d.awaitMissing(linkA)
		d.mkdir(d.tpgt() + "/np/" + linkA)
		d.awaitMissing()
		d.wantLargeRequests()
		wantNoWriteSame(t, d.device)
		cutOnly(t, linkB)
		d.awaitMissing(linkB)
		d.awaitIO("the loss of the first path")
	})
}
