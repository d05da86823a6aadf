package main

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/poll"
)

// asTarn makes the test binary run main, so that signals, exit status and race
// detector are those of a real process.
const asTarn = "TARN_TEST_AS_TARN"

func TestMain(m *testing.M) {
	if os.Getenv(asTarn) != "" {
		main()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// command returns tarn with arguments, not yet started.
func command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), asTarn+"=1")
	return cmd
}

// nodeSettings returns the flag --config for a node that isolates no pods, because its rules would stay on this machine.
func nodeSettings(t *testing.T) string {
	t.Helper()
	file := t.TempDir() + "/tarn.yaml"
	if err := os.WriteFile(file, []byte("isolation: {enabled: false}"), 0o600); err != nil {
		t.Fatal(err)
	}
	return "--config=" + file
}

// nodeDaemon is like command for the daemon of a node.
func nodeDaemon(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	return command(t, append([]string{"serve", nodeSettings(t), "--mode=node", "--protocols=nfs", "--node-address=192.0.2.21"}, args...)...)
}

// output is a buffer that a process writes to while a test reads it.
type output struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// process is a running node service whose mount(8) blocks until release is called.
type process struct {
	*testing.T
	dir     string
	socket  string
	cmd     *exec.Cmd
	log     output
	unblock *os.File
	exit    chan error
	conn    *grpc.ClientConn
}

func start(t *testing.T, more ...string) *process {
	t.Helper()
	dir, err := os.MkdirTemp("", "tarn") // t.TempDir can exceed the length limit of a socket path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	p := &process{T: t, dir: dir, socket: dir + "/csi.sock", exit: make(chan error, 1)}
	tools := filepath.Join(dir, "bin")
	script := "#!/bin/sh\necho started >" + dir + "/started\nread line <" + dir + "/unblock\necho released >&2\nexit 32\n"
	if err := errors.Join(os.Mkdir(tools, 0o755), os.WriteFile(tools+"/mount", []byte(script), 0o755),
		os.Symlink("mount", tools+"/mount.nfs"), syscall.Mkfifo(dir+"/unblock", 0o600)); err != nil {
		t.Fatal(err)
	}
	// A FIFO opened read-write buffers data until a reader arrives.
	if p.unblock, err = os.OpenFile(dir+"/unblock", os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	p.cmd = nodeDaemon(t, append([]string{"--node-name=worker-1", "--state-dir=" + dir + "/state", "--run-dir=" + dir + "/run", "--log-level=debug"}, more...)...)
	p.cmd.Env = append(p.cmd.Env, "PATH="+tools+":"+os.Getenv("PATH"), "CSI_ENDPOINT=unix://"+p.socket)
	p.cmd.Stderr = &p.log
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { p.exit <- p.cmd.Wait(); close(ended) }()
	t.Cleanup(func() {
		_ = p.cmd.Process.Kill()
		_ = p.unblock.Close()
		<-ended
		if t.Failed() {
			t.Logf("the log:\n%s", p.log.String())
		}
	})
	poll.Until(p, "the socket", p.listens)
	p.conn, err = grpc.NewClient("unix://"+p.socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.conn.Close() })
	return p
}

func (p *process) listens() bool {
	c, err := net.Dial("unix", p.socket)
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// release unblocks a waiting mount(8).
func (p *process) release() {
	p.Helper()
	if _, err := p.unblock.WriteString("\n"); err != nil {
		p.Fatal(err)
	}
}

// ended waits for the process to exit.
func (p *process) ended() error {
	p.Helper()
	select {
	case err := <-p.exit:
		return err
	case <-time.After(poll.DefaultLimit):
		p.Fatal("the process did not end")
	}
	return nil
}

// stage begins a NodeStageVolume, and returns once it waits for mount(8).
func (p *process) stage() <-chan error {
	p.Helper()
	result := make(chan error, 1)
	go func() {
		_, err := csi.NewNodeClient(p.conn).NodeStageVolume(context.Background(), &csi.NodeStageVolumeRequest{
			VolumeId:          "tank/pvc-1",
			StagingTargetPath: p.dir + "/staging",
			PublishContext:    volume.PublishContext{Protocol: volume.NFS, Server: "192.0.2.10", Share: "/tank/csi/pvc-1"}.Map(),
			Secrets:           map[string]string{"password": "sentinel-secret"},
			VolumeCapability: &csi.VolumeCapability{
				AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: []string{"context=sentinel-flag"}}},
				AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
			},
		})
		result <- err
	}()
	poll.Until(p, "the start of mount(8)", func() bool {
		select {
		case err := <-result:
			p.Fatalf("the call ended before mount(8) did: %v", err)
		default:
		}
		_, err := os.Stat(p.dir + "/started")
		return err == nil
	})
	return result
}

func (p *process) signal(s os.Signal) {
	p.Helper()
	if err := p.cmd.Process.Signal(s); err != nil {
		p.Fatal(err)
	}
}

// restic sends SIGHUP to the process ID in a lock. Linux delivers it before SIGTERM, which has a higher number.
func TestADaemonWithBackupsIgnoresSIGHUP(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/tarn.yaml", []byte("backup: {targets: [{name: a, repository: "+dir+"/r, secrets: "+dir+"/env}]}"), 0o600); err != nil {
		t.Fatal(err)
	}
	p := start(t, "--config="+dir+"/tarn.yaml")
	p.signal(syscall.SIGHUP)
	p.signal(syscall.SIGTERM)
	if err := p.ended(); err != nil {
		t.Errorf("the daemon ended with %v", err)
	}
}

func TestTheFirstSignalDrains(t *testing.T) {
	for _, s := range []os.Signal{syscall.SIGTERM, os.Interrupt} {
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			p := start(t)
			staged := p.stage()
			p.signal(s)
			poll.Until(p, "a closed socket", func() bool { return !p.listens() })
			select {
			case err := <-p.exit:
				t.Fatalf("the process ended before its call: %v", err)
			case err := <-staged:
				t.Fatalf("the call was interrupted: %v", err)
			default:
			}
			p.release()
			// The response must come from the driver, not from a closed connection.
			if err := <-staged; status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "released") {
				t.Errorf("the call got %v", err)
			}
			if err := p.ended(); err != nil {
				t.Errorf("the process ended with %v", err)
			}
			if _, err := os.Lstat(p.socket); err == nil {
				t.Error("the socket is left")
			}
		})
	}
}

func TestTheSecondSignalEndsAtOnce(t *testing.T) {
	t.Parallel()
	p := start(t)
	staged := p.stage()
	p.signal(syscall.SIGTERM)
	poll.Until(p, "a closed socket", func() bool { return !p.listens() })
	var err error
	poll.Until(p, "the end of the process", func() bool {
		_ = p.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case err = <-p.exit:
			return true
		default:
			return false
		}
	})
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
		t.Errorf("the process ended with %v", err)
	}
	if err := <-staged; status.Code(err) != codes.Unavailable {
		t.Errorf("the call got %v", err)
	}
	// The next start copes with the leftovers.
	p.release()
}

func TestC58NoSecretIsInTheLogOfAProcess(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"text", "json"} {
		p := start(t, "--log-level=trace", "--log-format="+format)
		staged := p.stage()
		p.release()
		err := <-staged
		p.signal(syscall.SIGTERM)
		if err := p.ended(); err != nil {
			t.Error(err)
		}
		seen := p.log.String() + err.Error()
		if strings.Contains(seen, "sentinel") || !strings.Contains(seen, "tank/pvc-1") || !strings.Contains(seen, "192.0.2.10:/tank/csi/pvc-1") {
			t.Errorf("the log is %s", seen)
		}
	}
}

func TestASecondProcessOnOneSocketIsRefused(t *testing.T) {
	t.Parallel()
	p := start(t)
	second := nodeDaemon(t, "--node-name=w",
		"--state-dir="+t.TempDir(), "--run-dir="+t.TempDir(), "--endpoint="+p.socket)
	out, err := second.CombinedOutput()
	if second.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), "tarn: another process listens on "+p.socket) {
		t.Errorf("it ended with %v: %s", err, out)
	}
	if !p.listens() {
		t.Error("the first process no longer responds")
	}
}
