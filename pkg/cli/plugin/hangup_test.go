package plugin

import (
	"archive/tar"
	"bytes"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/test/poll"
)

// startInGroup starts the plugin in its own process group, as a shell does. Its stderr is a closed pipe.
func (w *world) startInGroup(line string) *exec.Cmd {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // under nohup, the child would inherit an ignored signal
	cmd := w.command("kubectl-tarn", line)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(0, must(cmd.StderrPipe()).Close())
	must(0, cmd.Start())
	return cmd
}

func TestClosedTerminalLeavesNoPartialFile(t *testing.T) {
	var archive bytes.Buffer
	files := tar.NewWriter(&archive)
	files.WriteHeader(&tar.Header{Name: "a", Mode: 0o644, Size: 1 << 20})
	files.Write([]byte("the start"))
	for _, line := range []string{"files get data a --to out", "backup restore data --path a --to out"} {
		// A terminal signals the whole process group, and a supervisor only the plugin.
		for _, sign := range []int{-1, 1} {
			w := newWorld(t)
			w.Replies["files get"] = reply{Out: archive.Bytes(), Hangs: true}
			cmd := w.startInGroup(line)
			written := func() []string { return must(filepath.Glob(w.path("out/*"))) }
			poll.Until(t, "the partial file", func() bool { return len(written()) > 0 })
			must(0, syscall.Kill(sign*cmd.Process.Pid, syscall.SIGHUP))
			must(0, syscall.Kill(cmd.Process.Pid, syscall.SIGHUP))
			if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 || len(written()) > 0 {
				t.Errorf("%s: %v, and left %q", line, err, written())
			}
		}
	}
}

func TestClosedTerminalLeavesNoKeysOrReport(t *testing.T) {
	for _, line := range []string{"keys save", "report"} {
		w := newWorld(t)
		w.Replies[line] = reply{Out: []byte("the start"), Hangs: true, Status: 1}
		cmd := w.startInGroup(line + " out")
		poll.Until(t, "the command", func() bool { return strings.Contains(string(must(os.ReadFile(w.path("log")))), "input ") })
		must(0, syscall.Kill(cmd.Process.Pid, syscall.SIGHUP))
		err := cmd.Wait()
		if _, statErr := os.Stat(w.path("out")); cmd.ProcessState.ExitCode() != 1 || statErr == nil {
			t.Errorf("%s: %v, %v", line, err, statErr)
		}
	}
}
