package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// diskTime limits each wait for a disk server or its lock.
const diskTime = time.Minute

const rootID = "root"

func diskID(index int) string { return "disk" + strconv.Itoa(index) }

// diskServer is an nbdkit process that serves one persistent disk.
type diskServer struct {
	process *os.Process
	socket  string
	gone    chan struct{} // closed when the process has ended
	exit    error         // valid after gone is closed
	shared  *sharedDisk   // set if the process only forwards to the server of a shared disk
}

// serveDisks starts a server for each persistent disk.
func (g *guest) serveDisks() error {
	g.servers = map[string]*diskServer{}
	serve := func(id string, d disk, delayMS int) error {
		start := servePrivate
		if d.shared {
			start = serveShared
		}
		s, err := start(filepath.Join(g.dir, id+".nbd"), d.path, delayMS)
		if err != nil {
			return fmt.Errorf("cannot serve the disk %s: %w", d.path, err)
		}
		g.servers[id] = s
		return nil
	}
	for i, d := range g.disks {
		if filepath.Dir(d.path) == g.dir { // temporary
			continue
		}
		if err := serve(diskID(i), d, g.mediumDelayMS); err != nil {
			return err
		}
	}
	if g.root == "" {
		return nil
	}
	return serve(rootID, disk{path: g.root}, 0)
}

// watchDisk ends the guest if the server fails. Otherwise a test would blame the I/O errors on the guest.
func (g *guest) watchDisk(id string, s *diskServer) {
	select {
	case <-s.gone:
		g.kill(&failure{exitDied, fmt.Sprintf("the server of %s ended: %s", id, s.log())})
	case <-g.gone:
	}
}

// signalDataDisks sends a signal to the servers of all disks but the root disk.
func (g *guest) signalDataDisks(signal syscall.Signal) error {
	var results []error
	for id, s := range g.servers {
		if id != rootID {
			results = append(results, s.process.Signal(signal))
		}
	}
	if len(results) == 0 {
		return errors.New("no data disk is persistent: use --disk FILE")
	}
	return errors.Join(results...)
}

func servePrivate(socket, path string, delayMS int) (*diskServer, error) {
	file, err := claim(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return startServer(socket, cachedFile(socket, file, delayMS, "--foreground"))
}

// tiedToParent shields a child from terminal signals, and kills it when this process dies.
func tiedToParent() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// claim opens and locks the file of a disk.
func claim(path string) (*os.File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if free, err := tryLock(file); !free {
		return nil, errors.Join(cmp.Or(err, errors.New("the file is in use: pass it to each guest with --shared-disk")), file.Close())
	}
	return file, nil
}

// cachedFile returns a command that serves a file behind a volatile write cache. The server inherits the file's lock.
func cachedFile(socket string, file *os.File, delayMS int, flags ...string) *exec.Cmd {
	cmd := nbdkit(socket, flags...)
	// The fua filter keeps flushes from the host's disk, because the file need not survive a crash of the host.
	cmd.Args = append(cmd.Args, "--filter=cache", "--filter=delay", "--filter=fua", "file", "file="+file.Name(),
		"cache=writeback", fmt.Sprintf("delay-write=%dms", delayMS), "fuamode=discard")
	cmd.ExtraFiles = []*os.File{file}
	return cmd
}

func nbdkit(socket string, args ...string) *exec.Cmd {
	cmd := exec.Command("nbdkit", append([]string{"--unix", socket}, args...)...)
	cmd.Env = append(os.Environ(), "TMPDIR="+filepath.Dir(socket)) // for the cache, which can grow as large as the disk
	cmd.SysProcAttr = tiedToParent()
	return cmd
}

// startServer starts nbdkit and waits until it accepts clients.
func startServer(socket string, cmd *exec.Cmd) (*diskServer, error) {
	log, err := os.Create(socket + ".log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	s := &diskServer{process: cmd.Process, socket: socket, gone: make(chan struct{})}
	go func() {
		s.exit = cmd.Wait()
		close(s.gone)
	}()
	if err := poll.Within(diskTime).Wait(context.Background(), "nbdkit to start", poll.Done(s.ready)); err != nil {
		return nil, errors.Join(err, s.kill())
	}
	return s, nil
}

// ready reports whether the server sends the greeting of the NBD protocol.
func (s *diskServer) ready() (bool, error) {
	select {
	case <-s.gone:
		if s.exit != nil { // otherwise it has forked into the background
			return false, fmt.Errorf("nbdkit ended with %w: %s", s.exit, s.log())
		}
	default:
	}
	conn, err := net.Dial("unix", s.socket)
	if err == nil {
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(diskTime))
		_, err = io.ReadFull(conn, make([]byte, len("NBDMAGIC")))
	}
	return err == nil, nil
}

func (s *diskServer) log() string { return tail(s.socket+".log", 10) }

func (s *diskServer) kill() error {
	s.process.Kill()
	select {
	case <-s.gone:
		return nil
	case <-time.After(diskTime):
		return fmt.Errorf("nbdkit still runs %v after SIGKILL", diskTime)
	}
}

// end stops the server without a flush.
func (s *diskServer) end() error {
	if s.shared != nil {
		return s.shared.leave(s)
	}
	return s.kill()
}

// tryLock takes an exclusive lock on a file, unless the file is locked.
func tryLock(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == syscall.EWOULDBLOCK {
		return false, nil
	}
	return err == nil, err
}
