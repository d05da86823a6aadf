//go:build owners

package owners

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/controlplane"
)

// The variables that `make owners` sets, and one that the tests pass to their kubectl.
const (
	// toolsDir has helm3, helm4 and flux.
	toolsDir = "TARN_OWNER_TOOLS"
	// failingCall is a part of the command line at which the plugin's kubectl fails.
	failingCall = "FAILING_CALL"
)

// TestMain lets the test binary act as the plugin's kubectl.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "kubectl" {
		fmt.Fprintln(os.Stderr, "error:", actAsKubectl(os.Args[1:]))
		os.Exit(1)
	}
	for _, name := range []string{controlplane.Variable, toolsDir} {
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
	program := controlplane.Program("kubectl")
	if i := slices.Index(args, "/tarn"); i >= 0 {
		program, args = built("tarn"), args[i+1:]
	}
	return syscall.Exec(program, append([]string{program}, args...), os.Environ())
}

func ownerTool(program string) string { return filepath.Join(os.Getenv(toolsDir), program) }
func built(program string) string     { return filepath.Join("../../bin", program) }
