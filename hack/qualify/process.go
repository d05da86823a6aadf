package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// grace is the time that a process has to exit after a signal.
const grace = 30 * time.Second

// buildTools builds the images and Kubernetes for all pieces beforehand, because those long builds would starve running guests.
func (j job) buildTools(ctx context.Context, pending []piece) error {
	var tools, images []string
	for _, p := range pending {
		tools, images = append(tools, p.tools...), append(images, p.images...)
	}
	log, err := os.Create(filepath.Join(j.logsDir(), "tools.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	j.out.Printf("building the tools that are missing, see %s", log.Name())
	args := append(unique(tools), "IMAGES="+strings.Join(unique(images), " "))
	if err := j.runMake(ctx, toolsLimit, args, log, func() bool { return false }); err != nil {
		return fmt.Errorf("cannot build the tools, see %s: %w", log.Name(), cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// unique returns the words without repetitions, in the order of their first occurrence.
func unique(words []string) (kept []string) {
	for _, word := range words {
		if !slices.Contains(kept, word) {
			kept = append(kept, word)
		}
	}
	return kept
}

// play runs a piece, and returns why it has failed.
func (j job) play(ctx context.Context, p piece, log *os.File) error {
	proofs := p.proofs
	if j.startOnly {
		proofs = []string{p.started}
	}
	target := append(slices.Clone(p.target), "TARN_IMAGE="+p.images[0])
	hasStarted := func() bool { return j.startOnly && checkLog(log, proofs) == nil }
	if err := j.runMake(ctx, j.limit, target, log, hasStarted); err != nil {
		return err
	}
	return checkLog(log, proofs)
}

func checkLog(log *os.File, proofs []string) error {
	text, err := os.ReadFile(log.Name())
	if err != nil {
		return err
	}
	for _, proof := range proofs {
		if !strings.Contains(string(text), proof) {
			return fmt.Errorf("the output lacks %q", proof)
		}
	}
	return nil
}

// runMake runs make until it exits or isEnough returns true. It then ends all processes of that make, and removes the guests' disks.
func (j job) runMake(ctx context.Context, limit time.Duration, args []string, log *os.File, isEnough func() bool) (err error) {
	if err := os.Mkdir(j.temp, 0o700); err != nil {
		return err
	}
	// This variable separates the guests of concurrent pieces, which can have equal names. It also marks their processes.
	guests := "TARN_VM_STATE=" + filepath.Join(j.temp, "vm")
	defer func() { err = errors.Join(err, endMarked(guests), os.RemoveAll(j.temp)) }()
	cmd := exec.Command("make", args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = j.tree, log, log
	cmd.Env = append(j.environment(), guests, "GOTMPDIR="+j.temp) // for testing.T.TempDir; TMPDIR would break the chroots of hack/vm
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}         // Ctrl-C must not look like a failure of the piece
	fmt.Fprintln(log, "qualify: make -C", j.tree, strings.Join(args, " "))
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	var status error
	if poll.Within(limit).Wait(ctx, "make", func() error {
		select {
		case status = <-exited:
		default:
			if !isEnough() {
				return poll.ErrNotYet
			}
		}
		return nil
	}) != nil {
		return fmt.Errorf("make %s has not ended within %s", args[0], limit)
	}
	if status != nil {
		return fmt.Errorf("make %s: %w", args[0], status)
	}
	return nil
}

// setting matches the variables with which a caller could change what a piece tests.
var setting = regexp.MustCompile(`^(TARN_\w+|(GNU)?MAKE\w+|MFLAGS|GOEXPERIMENT|GOAMD64|PACKAGE|SCENARIOS|DISKS|HOSTS|VM_FLAGS|VERSION|RELEASE_FLAGS)=`)

func (q qualifier) environment() []string {
	return append(slices.DeleteFunc(os.Environ(), setting.MatchString), q.mark(), "TARN_REQUIRE_KVM="+os.Getenv("TARN_REQUIRE_KVM"),
		"GOFLAGS=-vet=off", // replaces flags such as -short, also those from `go env -w`
		"GOWORK=off",       // a workspace could replace modules with code from outside the commit
		"TARN_CACHE="+filepath.Dir(q.dir), "TARN_PREPARED="+q.dir, fmt.Sprint("TARN_SEED=", crc32.ChecksumIEEE([]byte(q.commit))))
}

// mark returns the variable that all processes of a run inherit. A process group would miss the guests,
// which leave it. The lock makes the value unique.
func (q qualifier) mark() string { return "TARN_QUALIFY=" + q.dir }

// endMarked ends all processes that have mark in their environment. SIGTERM lets a guest's runner remove its files.
func endMarked(mark string) (err error) {
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		signaled := map[int]bool{}
		err = poll.Within(grace).Wait(context.Background(), "the end of the piece", func() error {
			pids, err := marked(mark)
			if err != nil || len(pids) == 0 {
				return poll.Stop(err)
			}
			for _, pid := range pids {
				if !signaled[pid] {
					signaled[pid] = syscall.Kill(pid, signal) == nil
				}
			}
			return fmt.Errorf("the processes %v remain", pids)
		})
	}
	return err
}

func marked(mark string) (pids []int, err error) {
	entries, err := os.ReadDir("/proc")
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue // a file of the kernel
		}
		// An unreadable process has exited, or belongs to another user.
		if text, err := os.ReadFile(filepath.Join("/proc", entry.Name(), "environ")); err == nil && slices.Contains(strings.Split(string(text), "\x00"), mark) {
			pids = append(pids, pid)
		}
	}
	return pids, err
}
