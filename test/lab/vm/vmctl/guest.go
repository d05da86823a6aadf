package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/lab/vm/internal/link"
)

const offTime = 240 * time.Second // timeout of a clean shutdown, also with systemd

// guest is a running qemu process and its directory.
type guest struct {
	setup
	*options
	dir     string
	held    *os.File // the lock
	qemu    *exec.Cmd
	port    *os.File
	link    *link.Link
	listen  net.Listener
	leave   func()        // disconnects from the private network
	unwatch func()        // ends watch
	gone    chan struct{} // closed when qemu has ended
	monitor *monitor
	servers map[string]*diskServer // of the persistent disks, by the ID of the drive

	replying    sync.RWMutex // keeps the supervisor alive until it has replied to its requests
	controlling sync.Mutex   // guards disksHang and the monitor's commands
	disksHang   bool

	mu     sync.Mutex
	reason error // why qemu was stopped; nil if it exited by itself
}

// boot starts a guest. On error it cleans up.
func boot(o *options) (*guest, error) {
	g := &guest{setup: newSetup(), options: o, gone: make(chan struct{})}
	if err := g.prepare(); err != nil {
		g.clean()
		return nil, err
	}
	if err := g.start(); err != nil {
		g.clean()
		return nil, err
	}
	return g, nil
}

func (g *guest) prepare() error {
	state, err := stateDir()
	if err != nil {
		return err
	}
	sweep(state)
	base := g.name
	if base == "" {
		base = "run-" + strconv.Itoa(os.Getpid())
	} else {
		base = "vm-" + base
	}
	dir := filepath.Join(state, base)
	if g.held, err = lock(dir); err != nil {
		return err
	}
	if g.held == nil {
		return fmt.Errorf("a guest named %s is running", g.name)
	}
	g.dir = dir
	os.Remove(g.dir + ".died")
	if err := os.RemoveAll(g.dir); err != nil {
		return err
	}
	if err := os.Mkdir(g.dir, 0o700); err != nil {
		return err
	}
	for i := range g.disks {
		d := &g.disks[i]
		if d.path == "" {
			d.path = filepath.Join(g.dir, fmt.Sprintf("disk%d", i))
		}
		if d.size == "" {
			continue
		}
		if err := makeDisk(*d); err != nil {
			return err
		}
	}
	if m := netPattern.FindStringSubmatch(g.net); m != nil {
		if g.leave, err = joinNetwork(m[1], m[2]); err != nil {
			return err
		}
	}
	if err := g.serveDisks(); err != nil {
		return err
	}
	return g.writeBoot()
}

// makeDisk creates a sparse file unless the file exists.
func makeDisk(d disk) error {
	size, err := bytes(d.size)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(d.path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Truncate(size)
}

// writeBoot writes the initrd with the configuration for this boot.
func (g *guest) writeBoot() error {
	agent, err := os.ReadFile(g.agent)
	if err != nil {
		return err
	}
	shares := make([]string, len(g.shares))
	for i, dir := range g.shares {
		shares[i] = fmt.Sprintf("share%d:%s", i, filepath.Base(dir))
	}
	address := ""
	if m := netPattern.FindStringSubmatch(g.net); m != nil {
		address = "192.0.2." + m[2] + "/24"
	}
	if g.hostNet && g.net == "" {
		address = "10.99.0.15/24"
	}
	hostname := g.name
	if hostname == "" {
		hostname = "guest"
	}
	// With cache=mmap, a program is read and translated again each time it starts.
	cache := "mmap"
	if g.cached {
		cache = "loose"
	}
	config := ""
	for _, kv := range [][2]string{
		{"TARN_TREE", g.tree}, {"TARN_HOSTNAME", hostname}, {"TARN_ADDRESS", address}, {"TARN_ROOT_DISK", g.root},
		{"TARN_SHARES", strings.Join(shares, " ")}, {"TARN_SERVICES", g.services}, {"TARN_9P_CACHE", cache},
	} {
		config += kv[0] + "=" + shellQuote(kv[1]) + "\n"
	}
	for _, kv := range g.env {
		key, value, _ := strings.Cut(kv, "=")
		config += "export " + key + "=" + shellQuote(value) + "\n"
	}
	return writeInitrd(filepath.Join(g.dir, "initrd"), filepath.Join(g.image, "initrd"), []cpioFile{
		{"init", 0o755, initrdInit},
		{"tarn", os.ModeDir | 0o755, nil},
		{"tarn/agent", 0o755, agent},
		{"tarn/config", 0o644, []byte(config)},
	})
}

// kernelArguments speed up an emulated guest. norandmaps matters most: qemu caches
// translated code by virtual address, so fixed library addresses cut a process start from 55
// ms to 15 ms. The other arguments disable CPU mitigations and redundant clearing and
// checking.
const kernelArguments = "console=ttyS0 quiet panic=-1 norandmaps nokaslr mitigations=off no5lvl init_on_alloc=0 " +
	"transparent_hugepage=madvise no_timer_check cryptomgr.notests nowatchdog audit=0 apparmor=0 " +
	"random.trust_cpu=on rcupdate.rcu_expedited=1"

// machine disables unused devices, which the guest would spend time probing.
const machine = "q35,sata=off,smbus=off,i8042=off,vmport=off,hpet=off,usb=off"

// emulatedCPU is an old model, because emulating newer features (protection keys, SMAP, AVX) makes
// "max" twice as slow.
//
// It lacks CMPXCHG16B. Before version 8.0, qemu can leave an earlier instruction's operand in EFLAGS
// after that instruction (target/i386/tcg/translate.c). The kernel's allocator uses it (mm/slub.c),
// and an interrupt at that moment crashes the guest.
const emulatedCPU = "Nehalem,-cx16"

func (g *guest) arguments(kvm bool) []string {
	file := func(name string) string { return filepath.Join(g.dir, name) }
	clock, cpu := clockArgument(), accelerator(kvm)
	if g.coarse {
		clock += " highres=off"
	}
	if g.slowTime && !kvm {
		// Each instruction takes 4 ns of the guest's time, and the TSC counts those nanoseconds. Coarse timers avoid
		// most timer interrupts.
		clock = " tsc=reliable tsc_early_khz=1000000 highres=off"
		cpu = []string{"-accel", "tcg,thread=single,tb-size=512", "-cpu", emulatedCPU, "-icount", "shift=2"}
	}
	// With -no-reboot, qemu would flush the disks when the guest resets itself. The monitor kills qemu instead.
	args := []string{"-machine", machine, "-nodefaults", "-no-user-config", "-display", "none", "-nic", "none",
		"-smp", strconv.Itoa(g.cpus), "-m", strconv.Itoa(g.memory),
		"-kernel", filepath.Join(g.image, "vmlinuz"), "-initrd", file("initrd"), "-append", kernelArguments + clock,
		"-serial", "file:" + file("console.log"),
		"-device", "virtio-serial-pci", "-chardev", "socket,id=agent,fd=3", "-device", "virtserialport,chardev=agent,name=agent",
		"-chardev", "socket,id=monitor,fd=4", "-mon", "chardev=monitor,mode=control",
	}
	args = append(args, cpu...)

	for i, d := range g.disks {
		args = append(args, g.drive(diskID(i), d.path, "discard=unmap")...)
	}
	// Without --root, the root disk is the shared image with a temporary overlay for writes. It
	// comes last on the bus, so that the data disks are vda, vdb and so on.
	args = append(args, g.drive(rootID, filepath.Join(g.image, "root.ext4"), "snapshot=on")...)
	args = append(args, share("tree", g.tree)...)
	for i, dir := range g.shares {
		args = append(args, share(fmt.Sprintf("share%d", i), dir)...)
	}
	if m := netPattern.FindStringSubmatch(g.net); m != nil {
		local, remote := netSockets(m[1], m[2])
		args = append(args,
			"-netdev", fmt.Sprintf("dgram,id=net,local.type=unix,local.path=%s,remote.type=unix,remote.path=%s", local, remote),
			"-device", "virtio-net-pci,netdev=net,romfile=,mac=52:54:00:00:00:0"+m[2])
	}
	if g.hostNet {
		user := "user,id=host,ipv6=off,net=10.99.0.0/24,host=10.99.0.1,dns=10.99.0.3"
		for _, at := range g.forwards {
			user += fmt.Sprintf(",hostfwd=tcp:%s-:%d", at, at.Port())
		}
		args = append(args, "-netdev", user, "-device", "virtio-net-pci,netdev=host,romfile=")
	}
	return args
}

func accelerator(kvm bool) []string {
	if kvm {
		return []string{"-accel", "kvm", "-cpu", "host"}
	}
	return []string{"-accel", "tcg,thread=multi,tb-size=512", "-cpu", emulatedCPU}
}

// drive returns the qemu arguments for a disk. A persistent disk is reached through its server.
// A temporary disk uses path and the options in more, and ignores flushes.
func (g *guest) drive(id, path, more string) []string {
	source := strings.ReplaceAll(path, ",", ",,") + ",cache=unsafe," + more
	if s := g.servers[id]; s != nil {
		source = "nbd:unix:" + s.socket + ",cache=writeback,discard=unmap"
	}
	return []string{
		"-drive", fmt.Sprintf("if=none,id=%s,format=raw,file=%s", id, source),
		"-device", fmt.Sprintf("virtio-blk-pci,drive=%s,serial=%s", id, id),
	}
}

func share(tag, dir string) []string {
	return []string{
		"-fsdev", fmt.Sprintf("local,id=%s,path=%s,security_model=none,multidevs=remap", tag, strings.ReplaceAll(dir, ",", ",,")),
		"-device", fmt.Sprintf("virtio-9p-pci,fsdev=%s,mount_tag=%s", tag, tag),
	}
}

// socketPair returns a connection between this process and a child.
func socketPair(name string) (ours, theirs *os.File, err error) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	if err := syscall.SetNonblock(pair[0], true); err != nil {
		return nil, nil, errors.Join(err, syscall.Close(pair[0]), syscall.Close(pair[1]))
	}
	return os.NewFile(uintptr(pair[0]), name), os.NewFile(uintptr(pair[1]), name), nil
}

func (g *guest) start() (err error) {
	kvm := !g.emulate && kvmWorks(g.setup, g.dir)
	if !kvm && !g.emulate && os.Getenv("TARN_REQUIRE_KVM") != "" {
		return errors.New("KVM does not work, and TARN_REQUIRE_KVM forbids emulation: check that /dev/kvm exists and is writable")
	}
	var agentSocket, monitorSocket *os.File
	if g.port, agentSocket, err = socketPair("agent"); err != nil {
		return err
	}
	defer agentSocket.Close()
	if g.monitor, monitorSocket, err = newMonitor(); err != nil {
		return err
	}
	defer monitorSocket.Close()

	log, err := os.Create(filepath.Join(g.dir, "qemu.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	g.qemu = exec.Command("qemu-system-x86_64", g.arguments(kvm)...)
	g.qemu.ExtraFiles = []*os.File{agentSocket, monitorSocket}
	g.qemu.Stdout, g.qemu.Stderr = log, log
	g.qemu.SysProcAttr = tiedToParent()
	if err := g.qemu.Start(); err != nil {
		g.qemu = nil
		return err
	}
	go func() {
		g.qemu.Wait()
		close(g.gone)
	}()
	go g.monitor.read(func() { g.kill(&failure{exitDied, "the guest died: it reset itself"}) })
	for id, s := range g.servers {
		go g.watchDisk(id, s)
	}
	return nil
}

// because records why the guest is stopping. The first reason wins.
func (g *guest) because(reason error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reason == nil {
		g.reason = reason
	}
}

// kill cuts the power of the guest and of its own disks, also in the middle of a flush.
func (g *guest) kill(reason error) {
	g.because(reason)
	g.qemu.Process.Kill()
	for _, s := range g.servers {
		if s.shared == nil {
			s.process.Kill()
		}
	}
}

// death waits for qemu to exit and returns the reason.
func (g *guest) death() error {
	select {
	case <-g.gone:
	case <-time.After(10 * time.Second):
		g.kill(&failure{exitDied, "the guest's agent is gone"})
		<-g.gone
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reason != nil {
		return g.reason
	}
	text := "the guest died"
	if log := tail(filepath.Join(g.dir, "qemu.log"), 10); log != "" {
		text += "; qemu says:\n" + log
	}
	return &failure{exitDied, text}
}

// withConsole adds the end of the guest's console to the message.
func (g *guest) withConsole(err error) error {
	f := (*failure)(nil)
	if !errors.As(err, &f) || (f.status != exitDied && f.status != exitTimeout) {
		return err
	}
	return &failure{f.status, f.text + "\n--- end of the guest's console:\n" + tail(filepath.Join(g.dir, "console.log"), 60) + "\n---"}
}

// powerOff shuts down the guest cleanly ("poweroff") or only flushes its writes to shared
// directories ("sync").
func (g *guest) powerOff(how string) error {
	g.because(&failure{exitDied, askedStop})
	defer g.kill(nil)
	stream, err := g.link.Open()
	if err != nil {
		return err
	}
	m := link.NewMessages(stream)
	if err := m.SendJSON(link.Request, link.Command{Off: how}); err != nil {
		return err
	}
	answer := make(chan error, 1)
	go func() {
		kind, body, err := m.Receive()
		if err == nil && kind == link.Failed {
			err = errors.New(string(body))
		}
		answer <- err
	}()
	select {
	case err := <-answer:
		if how == "sync" || (err != nil && !errors.Is(err, link.ErrReset)) {
			return err
		}
	case <-time.After(offTime):
		return fmt.Errorf("the guest did not %s within %v", how, offTime)
	}
	select { // the link ends a moment before qemu, which flushes the disks
	case <-g.gone:
		if !g.qemu.ProcessState.Success() {
			return fmt.Errorf("the shutdown was interrupted: qemu ended with %v", g.qemu.ProcessState)
		}
		return nil
	case <-time.After(offTime):
		return fmt.Errorf("qemu did not end within %v", offTime)
	}
}

// end stops the guest if it still runs and removes its directory.
func (g *guest) end() {
	if g.qemu != nil {
		g.kill(nil)
		<-g.gone
	}
	g.clean()
}

func (g *guest) clean() {
	if g.unwatch != nil {
		g.unwatch()
	}
	if g.port != nil {
		g.port.Close()
	}
	if g.listen != nil {
		g.listen.Close()
	}
	if g.monitor != nil {
		g.monitor.conn.Close()
	}
	g.replying.Lock()
	defer g.replying.Unlock()
	for _, s := range g.servers {
		if err := s.end(); err != nil {
			fmt.Fprintln(os.Stderr, "vm:", err)
		}
	}
	if g.leave != nil {
		g.leave()
	}
	if g.dir != "" {
		os.RemoveAll(g.dir)
		if g.name == "" { // another guest of the same name may be waiting with the file open
			os.Remove(g.dir + ".lock")
		}
	}
	if g.held != nil {
		g.held.Close()
	}
}
