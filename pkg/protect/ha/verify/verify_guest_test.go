//go:build guest

package verify

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/test/poll"
)

const guestDiskBytes = 100 << 20

// pair runs both ends of DRBD in one kernel. End 0 is active and has the minors 0 and 1.
type pair struct {
	Verifier
	t   *testing.T
	dir string
	// resources lists the disks of each resource.
	resources [][]int
	disks     [2][2]string
	// after is called after each command of the Verifier.
	after func(line string)
}

type runnerFunc func(context.Context, run.Cmd) ([]byte, error)

func (f runnerFunc) Run(ctx context.Context, c run.Cmd) ([]byte, error) { return f(ctx, c) }

func (p *pair) command(format string, args ...any) string {
	p.t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	out, err := exec.Command(words[0], words[1:]...).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v: %s", words, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (p *pair) drbdadm(end int, args string) {
	p.t.Helper()
	p.command("drbdadm -c %s/%d.conf %s", p.dir, end, args)
}

// newPair creates a mirror on used disks, which differ in every block that ZFS has not written.
func newPair(t *testing.T, resources ...[]int) *pair {
	p := &pair{t: t, dir: t.TempDir(), resources: resources, after: func(string) {}}
	p.Verifier = Verifier{
		Pool: "verified", Self: "a", Peer: "b", Volumes: 2, Runner: runnerFunc(p.execute),
		Root: os.DirFS("/"), LockFile: p.dir + "/lock", Progress: func(text string) { t.Log(text) },
	}
	t.Setenv("PATH", "/mnt/drbdadm:"+os.Getenv("PATH"))
	gap := gapBlocks
	gapBlocks = 1 << 20 / blockBytes
	t.Cleanup(func() { gapBlocks = gap })
	must(t, os.MkdirAll("/var/lib/drbd", 0o700), os.MkdirAll("/run/lock", 0o755))
	must(t, os.WriteFile(p.dir+"/handler", []byte("#!/bin/sh\n[ $1 != fence-peer ] || exit 4\n"), 0o700))
	p.command("modprobe -a drbd loop")
	must(t, os.WriteFile("/sys/module/drbd/parameters/usermode_helper", []byte(p.dir+"/handler"), 0))
	for i := range 4 {
		file, err := os.CreateTemp("/dev/shm", "disk")
		must(t, err)
		for range i / 2 * guestDiskBytes >> 20 {
			_, err = file.Write(garbage)
			must(t, err)
		}
		must(t, file.Truncate(guestDiskBytes), file.Close())
		loop := p.command("losetup --find --show %s", file.Name())
		t.Cleanup(func() { p.command("losetup --detach %s", loop) })
		must(t, os.Remove(file.Name()))
		p.disks[i/2][i%2] = loop
		p.command("drbdmeta --force %d v08 %s internal create-md", i, loop)
	}
	t.Cleanup(func() {
		if t.Failed() {
			// A reconnection logs so much that its cause is not among the last lines.
			for _, command := range []string{"dmesg --level=err,warn", "cat /proc/drbd", "zpool status -v", "dmesg"} {
				lines := strings.Split(p.command("%s", command), "\n")
				t.Log(strings.Join(lines[max(0, len(lines)-40):], "\n"))
			}
		}
		p.down()
	})
	p.up()
	p.drbdadm(0, "new-current-uuid --clear-bitmap all")
	p.await(drbd.Resource.IsRedundant)
	p.drbdadm(0, "primary all")
	p.command("zpool create -o cachefile=none -o ashift=12 -O compression=off -m %s/pool verified mirror drbd0 drbd1", p.dir)
	return p
}

var garbage = bytes.Repeat([]byte{0xa5}, 1<<20)

func (p *pair) execute(ctx context.Context, c run.Cmd) ([]byte, error) {
	defer p.after(c.Tool + " " + strings.Join(c.Args, " "))
	switch c.Tool {
	case "crm_resource":
		return nil, nil
	case "drbdadm":
		c.Args = append([]string{"-c", p.dir + "/0.conf"}, c.Args...)
	}
	return run.New(quiet.Logger()).Run(ctx, c)
}

func (p *pair) configure(end int, options string) {
	host, err := os.Hostname()
	text := "global { usage-count no; disable-ip-verification; }\n"
	for i, disks := range p.resources {
		text += fmt.Sprintf("resource end%d-%d {\nnet { protocol C; connect-int 1; timeout 300; ping-int 31; ping-timeout 100; socket-check-timeout 2; %s }\n", end, i, options)
		text += "disk { fencing resource-and-stonith; c-plan-ahead 0; resync-rate 100M; c-min-rate 0; }\n"
		for _, disk := range disks {
			text += fmt.Sprintf("volume %d { device minor %d; disk %s; meta-disk internal; }\n", disk-i, 2*end+disk, p.disks[end][disk])
		}
		text += fmt.Sprintf("on %s { address 127.0.0.1:%d; }\non other { address 127.0.0.1:%d; }\n}\n", host, 7790+2*i+end, 7791+2*i-end)
	}
	must(p.t, err, os.WriteFile(fmt.Sprintf("%s/%d.conf", p.dir, end), []byte(text), 0o600))
}

// up starts both ends. The layout with one resource has no verify-alg.
func (p *pair) up() {
	for end := range 2 {
		p.configure(end, strings.Repeat("verify-alg crc32c;", len(p.resources)-1))
		p.drbdadm(end, "up all")
	}
	p.await(drbd.Resource.IsConnected)
}

func (p *pair) down() {
	if p.hasPool() {
		p.command("zpool export verified")
	}
	p.command("udevadm settle")
	p.drbdadm(0, "secondary all")
	p.drbdadm(0, "down all")
	p.drbdadm(1, "down all")
}

// move makes the standby's disks the active ones.
func (p *pair) move() {
	p.down()
	p.disks[0], p.disks[1] = p.disks[1], p.disks[0]
	p.up()
	p.await(drbd.Resource.IsRedundant)
	p.drbdadm(0, "primary all")
	p.command("zpool import -o cachefile=none -d /dev/drbd0 -d /dev/drbd1 verified")
}

func (p *pair) await(holds func(drbd.Resource) bool) {
	p.t.Helper()
	poll.Within(poll.DefaultLimit).Every(200*time.Millisecond).Retry(p.t, "DRBD", poll.Done(func() (bool, error) {
		state, err := drbd.Read(p.Root, 4)
		return holds(state), err
	}))
}

func (p *pair) write(name string, data []byte) error {
	f, err := os.OpenFile(p.dir+"/pool/"+name, os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

// storedFile is a file of one block, at an offset of each disk.
type storedFile struct {
	data   []byte
	offset int64
}

func (p *pair) store(name string) storedFile {
	f := storedFile{data: make([]byte, blockBytes)}
	rand.Read(f.data)
	must(p.t, os.WriteFile(p.dir+"/pool/"+name, f.data, 0o600))
	p.command("zpool sync verified")
	for ; ; f.offset += 4 << 20 {
		chunk := p.read(p.disks[0][0], f.offset, 4<<20)
		for i := 0; i < len(chunk); i += blockBytes {
			if bytes.HasPrefix(chunk[i:], f.data) {
				return storedFile{f.data, f.offset + int64(i)}
			}
		}
	}
}

func (p *pair) read(path string, offset int64, size int) []byte {
	d, err := openDisk(path)
	must(p.t, err)
	data := make([]byte, size)
	_, err = d.ReadAt(data, offset)
	must(p.t, err, d.Close())
	return data
}

func (p *pair) damage(f storedFile, disks ...string) {
	for _, path := range disks {
		p.command("dd if=/dev/zero of=%s bs=4096 count=1 seek=%d oflag=direct", path, f.offset/blockBytes)
	}
}

func (p *pair) wantIntact(f storedFile, end int) {
	p.t.Helper()
	for _, path := range p.disks[end] {
		if !bytes.Equal(p.read(path, f.offset, blockBytes), f.data) {
			p.t.Fatalf("%s of end %d is damaged", path, end)
		}
	}
}

func (p *pair) want(result Result, damagedBlocks int64) Record {
	p.t.Helper()
	r, err := p.Run(p.t.Context())
	last, lastErr := Last(p.t.Context(), p.Runner, p.Pool)
	must(p.t, err, lastErr, p.checkIdle())
	if r.Result != result || r.DamagedBytes != damagedBlocks*blockBytes || r.UnknownBytes != 0 || last != r {
		p.t.Fatalf("got %+v and stored %+v, want %s with %d damaged blocks", r, last, result, damagedBlocks)
	}
	return r
}

// repairUnderAWriter damages a file on the standby, and returns nil if a run has repaired it.
func (p *pair) repairUnderAWriter(file storedFile) error {
	p.damage(file, p.disks[1][:]...)
	ctx, stop := context.WithCancel(p.t.Context())
	ended := make(chan error)
	go func() {
		ended <- wait{"the test", 100 * time.Millisecond, time.Hour}.until(ctx, func() (bool, error) { return false, p.write("log", []byte(rand.Text())) })
	}()
	r, err := p.Run(ctx)
	stop()
	wantError(p.t, <-ended, "canceled")
	p.wantIntact(file, 0)
	if err != nil {
		return err
	}
	// An intent log that changes while zdb reads it can add to the damaged blocks.
	if r.Result != Repaired || r.DamagedBytes+r.UnknownBytes < 2*blockBytes {
		p.t.Fatalf("got %+v, want the repair of two blocks", r)
	}
	p.wantIntact(file, 1)
	return nil
}

func TestStandbyIsRepairedUnderAWriter(t *testing.T) {
	p := newPair(t, []int{0}, []int{1})
	file := p.store("file")
	must(t, p.write("log", garbage[:100])) // leaves an unwritten block in the intent log
	p.command("zpool sync verified")
	if r := p.want(Clean, 0); r.UnusedBytes == 0 {
		t.Fatal("no unused block differed")
	}
	must(t, p.repairUnderAWriter(file))
}

// DRBD can drop the connection of this layout at any write (see drbd.Layout), which ends a run.
// The test then repeats the run, as docs/high-availability.md says, but only if the kernel names that cause.
func TestOneResourceIsRepairedUnderAWriter(t *testing.T) {
	p := newPair(t, []int{0, 1})
	// Without flushes, such drops are rare.
	for minor := range 2 {
		must(t, os.WriteFile(fmt.Sprintf("/sys/block/drbd%d/queue/write_cache", minor), []byte("write through"), 0))
	}
	p.await(drbd.Resource.IsRedundant)
	_, err := p.Run(t.Context())
	wantError(t, err, "lacks verify-alg")
	p.configure(0, "verify-alg crc32c;")
	p.drbdadm(0, "adjust end0-0")

	file := p.store("file")
	drops := func() int { return strings.Count(p.command("dmesg"), "BAD! BarrierAck") }
	for range 3 {
		before := drops()
		p.await(drbd.Resource.IsRedundant)
		if err = p.repairUnderAWriter(file); err == nil || drops() == before {
			break
		}
		t.Logf("DRBD confirmed barriers out of order: %v", err)
	}
	must(t, err)
}

func TestDamagedActiveCopyIsRepairedFromTheOtherHost(t *testing.T) {
	p := newPair(t, []int{0}, []int{1})
	first, second := p.store("first"), p.store("second")
	p.damage(first, p.disks[0][:]...)
	p.damage(second, p.disks[1][:]...)
	p.want(ActiveDamaged, 0)
	p.wantIntact(first, 1)
	saved, err := os.ReadFile(p.dir + "/pool/second")
	must(t, err)

	p.move()
	p.want(ActiveDamaged, 0)
	p.wantIntact(second, 1)
	must(t, os.Remove(p.dir+"/pool/second"), os.WriteFile(p.dir+"/pool/second", saved, 0o600))
	p.command("zpool sync verified")
	p.want(Repaired, 2)
	p.wantIntact(first, 0)
	p.wantIntact(first, 1)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	p.after = func(line string) {
		if strings.HasPrefix(line, "drbdsetup verify") {
			interrupt()
		}
	}
	p.command("drbdsetup disk-options 0 --resync-rate=100K") // keeps the comparison running
	_, err = p.Run(ctx)
	wantError(t, err, "canceled")
	p.command("drbdsetup disk-options 0 --resync-rate=100M")
	p.await(func(state drbd.Resource) bool { return p.checkIdle() == nil && state.OutOfSyncBytes() == 0 })
}

func TestFullPoolStoresItsRecord(t *testing.T) {
	p := &pair{t: t, dir: t.TempDir()}
	p.Verifier = Verifier{Pool: "verified", Runner: run.New(quiet.Logger()), Root: os.DirFS("/"), LockFile: p.dir + "/lock", Progress: func(string) {}}
	p.command("truncate --size 64M %s/disk", p.dir)
	p.command("zpool create -o cachefile=none -O compression=off -m %[1]s/pool verified %[1]s/disk", p.dir)
	defer p.command("zpool destroy verified")
	if due, err := p.IsDue(t.Context(), time.Now()); err != nil || !due {
		t.Fatalf("a new pool is not due: %v", err)
	}
	wantError(t, os.WriteFile(p.dir+"/pool/file", make([]byte, 64<<20), 0o600), "no space")
	p.want(Clean, 0)
}
