package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/vm/internal/link"
)

const (
	qemuName = "qemu-system-x86_64"
	// bootVariable lists the steps of the fake's boot. A guest hangs after its last step.
	bootVariable = "TARN_FAKE_BOOT"
	stallLine    = "[   21.310544] rcu: INFO: rcu_preempt detected stalls on CPUs/tasks:\r\n"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != qemuName {
		os.Exit(m.Run())
	}
	if err := fakeQEMU(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func fakeQEMU() error {
	console, isGuest := strings.CutPrefix(os.Args[slices.Index(os.Args, "-serial")+1], "file:")
	if !isGuest {
		return errors.New("the fake has no KVM")
	}
	port := os.NewFile(3, "agent")
	for step := range strings.FieldsSeq(os.Getenv(bootVariable)) {
		var err error
		switch step {
		case "stall":
			err = os.WriteFile(console, []byte(stallLine), 0o600)
		case "starve":
			time.Sleep(4 * consoleInterval)
		case "greet":
			_, err = port.WriteString(link.Greeting)
		default:
			err = errors.New(step)
		}
		if err != nil {
			return err
		}
	}
	_, err := io.Copy(io.Discard, port)
	return err
}

// useFakeQEMU installs the test binary as qemu, with an empty image.
func useFakeQEMU(t *testing.T) {
	dir := t.TempDir()
	self, err := os.Executable()
	empty := filepath.Join(dir, "initrd")
	if err := errors.Join(err, os.Symlink(self, filepath.Join(dir, qemuName)), os.WriteFile(empty, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{"PATH": dir, "TARN_VM_IMAGE": dir, "TARN_VM_CACHE": dir, "TARN_VM_AGENT": empty, "TARN_REQUIRE_KVM": ""} {
		t.Setenv(name, value)
	}
}

func TestAStuckBootIsRepeatedOnce(t *testing.T) {
	const short, long = time.Millisecond, 2 * time.Minute
	for _, c := range []struct {
		name, first, second string
		limits              bootLimits
		timeout             time.Duration
		warning, failure    string
		status              int
	}{
		{name: "healthy", first: "greet", limits: bootLimits{long, long, short}},
		{name: "slow", first: "starve greet", limits: bootLimits{long, long, short}},
		{name: "recovers from a stall", first: "stall starve greet", limits: bootLimits{long, long, long}},
		{name: "hangs after a stall", first: "stall", second: "greet", limits: bootLimits{long, long, short}, warning: "after an RCU stall\n--- end of the guest's console:\n[   21.3"},
		{name: "hangs silently", second: "greet", limits: bootLimits{short, long, long}, warning: "not up after 1ms"},
		{name: "starved twice", first: "stall", second: "stall starve greet", limits: bootLimits{long, long, short}, warning: "RCU stall"},
		{name: "hangs twice", limits: bootLimits{short, 2 * short, long}, warning: "not up after 1ms", failure: "not up after 2ms", status: exitDied},
		{name: "crashes", first: "crash", limits: bootLimits{long, long, long}, failure: "qemu says:\ncrash", status: exitDied},
		{name: "exceeds --timeout", limits: bootLimits{long, long, long}, timeout: short, failure: "--timeout", status: exitTimeout},
	} {
		t.Run(c.name, func(t *testing.T) {
			useFakeQEMU(t)
			t.Setenv(bootVariable, c.first)
			o := &options{timeout: defaultTimeout, disks: []disk{{size: "1M"}}}
			if c.timeout != 0 {
				o.timeout = c.timeout
			}
			var warnings []string
			g, err := launch(o, c.limits, func(text string) {
				warnings = append(warnings, text)
				t.Setenv(bootVariable, c.second)
			})
			if err == nil {
				defer g.end()
				if _, err := os.Stat(g.disks[0].path); err != nil {
					t.Errorf("the guest has no disk: %v", err)
				}
			}
			if f := (*failure)(nil); (err != nil || c.failure != "") && (!errors.As(err, &f) || f.status != c.status || !strings.Contains(f.text, c.failure)) {
				t.Errorf("got the error %v, want %q with status %d", err, c.failure, c.status)
			}
			if len(warnings) != min(len(c.warning), 1) || !strings.Contains(strings.Join(warnings, ""), c.warning) {
				t.Errorf("got the warnings %q, want %q", warnings, c.warning)
			}
		})
	}
}

func TestRequiredKVMHasNoFallback(t *testing.T) {
	useFakeQEMU(t)
	t.Setenv(bootVariable, "greet")
	t.Setenv("TARN_REQUIRE_KVM", "1")
	g, err := launch(&options{timeout: defaultTimeout}, bootLimits{time.Minute, time.Minute, time.Minute}, func(string) {})
	if err == nil {
		g.end()
	}
	if err == nil || !strings.Contains(err.Error(), "KVM does not work") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestStallsAreRecognized(t *testing.T) {
	for line, want := range map[string]bool{
		stallLine: true,
		"rcu: INFO: rcu_sched self-detected stall on CPU":                             true,
		"rcu: INFO: rcu_preempt detected expedited stalls on CPUs/tasks: { 1-...D } ": true,
		"rcu: RCU calculated value of scheduler-enlistment delay is 25 jiffies.":      false,
		"INFO: task txg_sync:411 blocked for more than 120 seconds.":                  false,
	} {
		if rcuStall.MatchString(line) != want {
			t.Errorf("%q: want %t", line, want)
		}
	}
}
