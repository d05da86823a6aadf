//go:build owners

package owners

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// The variables that `make owners` sets, and one that the tests pass to their kubectl.
const (
	// kubernetesDir has the output of hack/k8s/binaries, and toolsDir has helm3, helm4 and flux.
	kubernetesDir, toolsDir = "TARN_KUBERNETES", "TARN_OWNER_TOOLS"
	// failingCall is a part of the command line at which the plugin's kubectl fails.
	failingCall = "FAILING_CALL"
)

// TestMain lets the test binary act as the plugin's kubectl.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "kubectl" {
		fmt.Fprintln(os.Stderr, "error:", actAsKubectl(os.Args[1:]))
		os.Exit(1)
	}
	for _, name := range []string{kubernetesDir, toolsDir} {
		if os.Getenv(name) == "" {
			fmt.Fprintf(os.Stderr, "%s is not set: run `make owners`\n", name)
			os.Exit(2)
		}
	}
	os.Exit(m.Run())
}

// actAsKubectl runs the command of an exec on this machine, because no kubelet exists. The real kubectl does all else.
func actAsKubectl(args []string) error {
	if part := os.Getenv(failingCall); part != "" && strings.Contains(strings.Join(args, " "), part) {
		return fmt.Errorf("the call with %q was interrupted", part)
	}
	program := kubernetes("kubectl")
	if i := slices.Index(args, "/tarn"); i >= 0 {
		program, args = built("tarn"), args[i+1:]
	}
	return syscall.Exec(program, append([]string{program}, args...), os.Environ())
}

func kubernetes(program string) string { return filepath.Join(os.Getenv(kubernetesDir), program) }
func ownerTool(program string) string  { return filepath.Join(os.Getenv(toolsDir), program) }
func built(program string) string      { return filepath.Join("../../bin", program) }

// output runs a program, and returns its output. An error includes all that the program has printed.
func output(t *testing.T, env []string, input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var out, messages bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), strings.NewReader(input), &out, &messages
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, &out, &messages)
	}
	return out.String(), nil
}
