//go:build guest

package comeback

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/poll"
)

// writer is a pod's process that has the data open. The test itself cannot hold the file, because each of its children would flush it.
type writer struct {
	t     *testing.T
	pid   int
	input io.WriteCloser
	// err is valid once done is closed.
	done chan struct{}
	err  error
}

// open starts a writer. The conversions are those of dd(1).
func (v *volume) open(pod, conversions string) *writer {
	t := v.t
	t.Helper()
	var output strings.Builder
	cmd := exec.Command("dd", "of="+v.files(v.target(pod), initial)[0], "bs=64K", "iflag=fullblock", "conv="+conversions, "status=none")
	cmd.Stderr = &output
	input, err := cmd.StdinPipe()
	must(t, errors.Join(err, cmd.Start()))
	w := &writer{t: t, pid: cmd.Process.Pid, input: input, done: make(chan struct{})}
	go func() {
		defer close(w.done)
		if err := cmd.Wait(); err != nil {
			w.err = fmt.Errorf("%w: %s", err, strings.TrimSpace(output.String()))
		}
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it has ended, unless the test has failed
		w.endsWithin(10 * time.Second)
	})
	w.awaitCall("wait for its input", unix.SYS_READ, "0x0 ")
	return w
}

// awaitCall waits until the writer sleeps in a system call whose arguments have a prefix.
func (w *writer) awaitCall(what string, number int, arguments string) {
	w.t.Helper()
	poll.Retry(w.t, "the writer to "+what, func() error {
		if w.hasEnded() {
			return poll.Stop(fmt.Errorf("the writer did not %s, but ended with: %v", what, w.err))
		}
		call, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", w.pid))
		if !strings.HasPrefix(string(call), strconv.Itoa(number)+" "+arguments) {
			return errors.Join(err, fmt.Errorf("its system call is %s", call))
		}
		return nil
	})
}

// send makes the writer write a version and end.
func (w *writer) send(ver version) {
	w.t.Helper()
	must(w.t, bounded(func() error {
		_, err := w.input.Write(ver.data())
		return errors.Join(err, w.input.Close())
	}))
}

// block makes the writer write a version, and waits until it hangs in the sync.
func (w *writer) block(ver version) {
	w.t.Helper()
	w.send(ver)
	w.awaitCall("wait in fsync", unix.SYS_FSYNC, "")
}

func (w *writer) hasEnded() bool {
	select {
	case <-w.done:
		return true
	default:
		return false
	}
}

func (w *writer) endsWithin(limit time.Duration) bool {
	select {
	case <-w.done:
		return true
	case <-time.After(limit):
		return false
	}
}

// wantFailure waits until the writer has ended with an error.
func (w *writer) wantFailure(limit time.Duration) {
	w.t.Helper()
	if !w.endsWithin(limit) {
		w.t.Fatalf("the old writer still waits after %s", limit)
	}
	if w.err == nil {
		w.t.Fatal("the old writer's sync has succeeded")
	}
}

func (w *writer) wantSuccess() {
	w.t.Helper()
	if !w.endsWithin(poll.DefaultLimit) {
		w.t.Fatal("the writer still waits")
	}
	must(w.t, w.err)
}

// refusal omits LIO's "Login negotiation failed", which a node's probe of the portal causes too.
var refusal = regexp.MustCompile("Unable to locate Target|is not authorized to access|connect request for invalid subsystem")

// refusals counts the logins that the kernel's targets refuse.
type refusals struct {
	log   int
	count int
}

// watchRefusals starts to count at zero.
func watchRefusals(t *testing.T) *refusals {
	t.Helper()
	log, err := unix.Open("/dev/kmsg", unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	must(t, err)
	t.Cleanup(func() { must(t, unix.Close(log)) })
	_, err = unix.Seek(log, 0, io.SeekEnd)
	must(t, err)
	return &refusals{log: log}
}

func (r *refusals) atLeast(n int) bool {
	record := make([]byte, 8192)
	for {
		length, err := unix.Read(r.log, record)
		if err != nil {
			return r.count >= n
		}
		if refusal.Match(record[:length]) {
			r.count++
		}
	}
}
