package restic

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// command describes one call of restic. Only args is required.
type command struct {
	args []string
	// isRead selects normal priority, no bandwidth limit and no lock.
	isRead bool
	// skipsLock runs restic without a lock, but keeps the low priority and the bandwidth limit.
	skipsLock bool
	// skipsCache prevents a sound copy in the cache from hiding a damaged file.
	skipsCache bool
	// isCompared is set by read, and by nothing else.
	isCompared bool
	// isAlone hides all other processes from restic.
	isAlone bool
	// mount appears in restic's directory as mountName, or else as filesName.
	mount     Mount
	mountName string
	stdin     []byte
	device    *os.File
	// data receives stdout, which is then not parsed.
	data     io.Writer
	progress Progress
	// onStdout and onStderr receive the lines of text, with secrets not yet masked.
	onStdout, onStderr func(line string)
}

func (c command) takesLock() bool { return !c.isRead && !c.skipsLock && c.args[0] != "unlock" }

// attempt runs one process. The output can be nil only after an error.
func (r *Repository) attempt(ctx context.Context, c command) (out *output, err error) {
	if err := c.checkCompared(); err != nil {
		return nil, err
	}
	cmd, _, err := r.config.Program.command(ctx, r.config.Runner)
	if err != nil {
		return nil, err
	}
	if c.takesLock() {
		if err := r.lockers.Acquire(ctx, 1); err != nil {
			return nil, fmt.Errorf("restic %s was stopped: %w", c.args[0], err)
		}
		defer r.lockers.Release(1)
	}
	scratch, err := r.newScratch()
	if err != nil {
		return nil, fmt.Errorf("cannot create restic's temporary directory: %w", err)
	}
	defer func() {
		if leftLock := out != nil && out.wasKilled && c.takesLock(); !leftLock {
			err = cmp.Or(err, os.RemoveAll(scratch.Name()))
		}
		// Another child shares the lock between its fork and its exec, so closing is not enough.
		err = cmp.Or(err, unix.Flock(int(scratch.Fd()), unix.LOCK_UN), scratch.Close())
	}()
	env, secrets, err := r.environment(c, scratch.Name())
	if err != nil {
		return nil, err
	}
	cmd.Args, cmd.Env, cmd.Dir = r.arguments(c), append(cmd.Env, env...), scratch.Name()
	cmd.Stdin, cmd.InputFile, cmd.EndsWithThread, cmd.IsAlone = c.stdin, c.device, true, c.isAlone
	out = &output{command: c, secrets: secrets}
	return out, run.OnOwnThread(func() error {
		if c.mount == nil {
			return r.supervise(ctx, cmd, out)
		}
		cmd.Dir, out.mountPoint = r.config.WorkDir, filepath.Join(r.config.WorkDir, cmp.Or(c.mountName, filesName))
		return withMount(c.mount, out.mountPoint, func() error { return r.supervise(ctx, cmd, out) })
	})
}

// supervise runs the process until it ends or stalls. It requires run.OnOwnThread.
func (r *Repository) supervise(ctx context.Context, cmd run.Cmd, out *output) error {
	if !out.isRead {
		if err := lowerPriority(); err != nil {
			return fmt.Errorf("cannot lower restic's priority: %w", err)
		}
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cmd.Started = func(pid int) {
		if !out.isRead {
			if err := preferForOOMKill(pid); err != nil {
				stop(fmt.Errorf("cannot raise restic's OOM score: %w", err))
			}
		}
		watcher.Go(func() { stop(out.watchdog.watch(running, pid, r.config.Timeout)) })
		if isVolume := out.mount != nil || out.device != nil; isVolume && !out.isRead && r.config.BytesPerSecond > 0 {
			watcher.Go(func() { stop(r.uplink.share(running, pid, &out.watchdog)) })
		}
	}
	cmd.Stdout, cmd.Stderr = lines(out.readStdout), lines(out.readStderr)
	if out.data != nil {
		cmd.Stdout = writerFunc(func(p []byte) (int, error) {
			n, err := out.data.Write(p)
			if err != nil {
				stop(err)
			}
			out.watchdog.advance()
			return n, err
		})
	}
	_, err := r.config.Runner.Run(running, cmd)
	out.wasKilled = run.ExitCode(err) < 0
	switch cause := context.Cause(running); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("restic %s was stopped: %w", out.args[0], ctx.Err())
	case cause == ErrStalled:
		return out.explain(fmt.Errorf("%w for %v", ErrStalled, r.config.Timeout), cmp.Or(out.lastRequest, out.lastLine), checkTarget)
	case cause != nil:
		return cause
	}
	return out.failure(err)
}

func (r *Repository) arguments(c command) []string {
	args := slices.Clone(c.args)
	for _, option := range r.config.Options {
		args = append(args, "--option="+option)
	}
	if c.isRead {
		return append(args, "--no-lock")
	}
	if c.skipsLock {
		args = append(args, "--no-lock")
	}
	if r.config.BytesPerSecond > 0 {
		kib := strconv.FormatInt(max(r.config.BytesPerSecond>>10, 1), 10)
		args = append(args, "--limit-upload="+kib, "--limit-download="+kib)
	}
	return args
}

// environment returns restic's variables, of which the later ones win, and the texts to mask.
func (r *Repository) environment(c command, scratch string) (env, secrets []string, err error) {
	s, err := r.config.Secrets()
	if err != nil {
		return nil, nil, err
	}
	if s.Env["RESTIC_PASSWORD"]+s.Env["RESTIC_PASSWORD_FILE"]+s.Env["RESTIC_PASSWORD_COMMAND"] == "" {
		return nil, nil, errors.New("the password is missing: add RESTIC_PASSWORD to the target's secrets")
	}
	secrets = passwordsIn(r.config.Repository)
	for _, variable := range os.Environ() {
		switch name, value, _ := strings.Cut(variable, "="); strings.ToUpper(name) {
		case "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY":
			env, secrets = append(env, variable), append(secrets, passwordsIn(value)...)
		}
	}
	for name, value := range s.Env {
		if name == "RESTIC_HOST" { // it is the default of --host, so it would hide Tarn's snapshots from each list
			continue
		}
		env = append(env, name+"="+value)
		if isSecret(name, value) {
			secrets = append(append(secrets, strings.Split(value, "\n")...), passwordsIn(value)...)
		}
	}
	if len(s.CA) > 0 {
		file := filepath.Join(scratch, "ca.crt")
		if err := os.WriteFile(file, s.CA, 0o600); err != nil {
			return nil, nil, fmt.Errorf("cannot pass the CA to restic: %w", err)
		}
		env = append(env, "RESTIC_CACERT="+file)
	}
	cache := r.config.CacheDir
	if c.skipsCache {
		cache = scratch
	}
	return append(env, "RESTIC_REPOSITORY="+r.config.Repository, "RESTIC_CACHE_DIR="+cache, "TMPDIR="+scratch, "RESTIC_PROGRESS_FPS=2"), secrets, nil
}
