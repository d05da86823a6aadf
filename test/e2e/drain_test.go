//go:build guest

package e2e

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	csiv0 "github.com/tarn-csi/tarn/proto/csi/v0"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// startMovable replaces the shared daemon, for one test, with a daemon that follows its own
// directory.
func startMovable(t *testing.T, args ...string) realdaemon.Pool {
	t.Helper()
	pool := realdaemon.Pool{Name: "movable", Dir: must[string](t, "create a folder")(os.MkdirTemp("", "movable-"))}
	d := &realdaemon.Daemon{Dir: filepath.Join(pool.Dir, "daemon"), Pool: "p=" + pool.Parent(),
		Args: append(args, "--instance", "movable")}
	shared := host.Daemon
	host.Daemon = d
	t.Cleanup(func() {
		host.Daemon = shared
		d.Kill()
		if t.Failed() {
			t.Log(d.Log()) // destroying a pool that is still in use could hang
		} else if err := errors.Join(pool.Down(context.Background()), realdaemon.RemoveDir(pool.Dir)); err != nil {
			t.Error(err)
		}
	})
	if err := errors.Join(pool.Up(t.Context()), d.Configure(realdaemon.OneHost), d.Enable(diskProtocol), d.Start(t.Context())); err != nil {
		t.Fatal(err)
	}
	return pool
}

// wantOutput runs a tarn command and checks that its output contains the words.
func wantOutput(t *testing.T, command string, words ...string) {
	t.Helper()
	out := must[string](t, command)(host.Daemon.Command(deadline(t), strings.Fields(command)...))
	t.Logf("tarn %s\n%s", command, out)
	for _, w := range words {
		if !strings.Contains(out, w) {
			t.Errorf("the output of tarn %s lacks %q", command, w)
		}
	}
}

// Writes to open files wait while the pool is exported, and succeed after the import.
func TestDrainExportAndImportUnderOpenFiles(t *testing.T) {
	plugin := fakekms.Start(t)
	pool := startMovable(t, "--kms", "a="+plugin.Endpoint())
	var volumes []*testVolume
	var writers []*pipeWriter
	for _, k := range kinds[:2] {
		v := create(t, k, k.word())
		v.up()
		volumes, writers = append(volumes, v), append(writers, startWriter(t, v.data()))
	}
	wantOutput(t, "pool drain movable", "is drained")
	wantOutput(t, "pool drain --undo p", "is served")
	wantOutput(t, "pool drain p", "zpool export movable", "zpool import movable")
	wantOutput(t, "directory", "draining", "node-1")
	wantOutput(t, "directory --json", `"the key id of KMS a": "`+plugin.KeyID())
	for _, w := range writers {
		w.finish("during\n")
	}

	sidecar := must[net.Conn](t, "connect")(net.Dial("unix", filepath.Join(host.Daemon.Dir, "csi.sock")))
	defer sidecar.Close()
	realhost.Sh(t, "zpool", "export", pool.Name)
	err := sidecar.SetDeadline(time.Now().Add(time.Minute))
	if _, read := io.ReadAll(sidecar); errors.Join(err, read) != nil {
		t.Errorf("the standby host did not disconnect its sidecar: %v", errors.Join(err, read))
	}
	if _, err := csiv0.NewIdentityClient(host.Daemon.Conn()).Probe(deadline(t), &csiv0.ProbeRequest{}); err == nil {
		t.Error("the standby host tells its sidecars that it is ready")
	}
	if _, err := controllerV0().DeleteVolume(deadline(t), &csiv0.DeleteVolumeRequest{VolumeId: volumes[0].id}); status.Code(err) != codes.Unavailable {
		t.Errorf("DeleteVolume on the standby host: %v", err)
	}

	realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", pool.Dir, pool.Name)
	for i, v := range volumes {
		if err := writers[i].Wait(); err != nil {
			t.Fatalf("write to %s: %v", v.id, err)
		}
		if got := must[[]byte](t, "read")(os.ReadFile(v.data())); string(got) != "before\nduring\n" {
			t.Errorf("%s holds %q", v.id, got)
		}
		v.down()
	}
}

// pipeWriter is a process that keeps a file open and writes its input there synchronously.
// The test itself cannot hold the file: each child process would flush the file at its start.
type pipeWriter struct {
	*exec.Cmd
	t     *testing.T
	input io.WriteCloser
}

// startWriter starts a pipeWriter and waits until its first line is in the file.
func startWriter(t *testing.T, path string) *pipeWriter {
	t.Helper()
	w := &pipeWriter{Cmd: exec.CommandContext(deadline(t), "dd", "of="+path, "bs=512", "oflag=sync", "status=none"), t: t}
	w.Stderr = os.Stderr
	w.input = must[io.WriteCloser](t, "create a pipe")(w.StdinPipe())
	if _, err := io.WriteString(w.input, "before\n"); errors.Join(err, w.Start()) != nil {
		t.Fatal("cannot start dd")
	}
	poll.Within(poll.DefaultLimit).Every(50*time.Millisecond).Until(t, "the first line", func() bool {
		st, err := os.Stat(path)
		return err == nil && st.Size() > 0
	})
	return w
}

func (w *pipeWriter) finish(line string) {
	_, err := io.WriteString(w.input, line)
	if err := errors.Join(err, w.input.Close()); err != nil {
		w.t.Error(err)
	}
}
