package realdaemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// Shared is a pool and a daemon that all tests of a package share.
type Shared struct {
	Pool   Pool
	Daemon *Daemon
	// Tools is the first directory in the daemon's PATH. Tests put replacement tools there.
	Tools string
	// Before is the host's State before the daemon started.
	Before []string
}

// Run creates the pool, starts the daemon, runs the tests and returns the exit status.
// Leaked resources count as a failure.
func (s *Shared) Run(pool string, run func() int) int {
	code, err := s.runAll(pool, run)
	if err != nil {
		fmt.Fprintln(os.Stderr, pool+":", err)
		code = max(code, 1)
	}
	return code
}

func (s *Shared) runAll(pool string, run func() int) (code int, err error) {
	// Short, since paths end up in fields of at most 128 bytes.
	dir, err := os.MkdirTemp("", pool+"-")
	if err != nil {
		return 1, err
	}
	ctx := context.Background()
	s.Tools = filepath.Join(dir, "tools")
	if err := os.Mkdir(s.Tools, 0o755); err != nil {
		return 1, err
	}
	s.Pool = Pool{Name: pool, Dir: dir}
	if err := s.Pool.Up(ctx); err != nil {
		return 1, err
	}
	if s.Before, err = State(s.Pool, dir); err != nil {
		return 1, err
	}
	s.Daemon = &Daemon{Dir: dir, Pool: "p=" + s.Pool.Parent(), Env: []string{"PATH=" + s.Tools + ":" + os.Getenv("PATH"), "TARN_ALLOW_UNSAFE_COUNTERS=true"},
		// Periodic reconciles would distort the tests' counts.
		Args: []string{"--reconcile-interval", "12h"}}
	if err := s.Daemon.Enable(DiskProtocol()); err != nil {
		return 1, err
	}
	if err := s.Daemon.Start(ctx); err != nil {
		return 1, fmt.Errorf("%w\n%s", err, s.Daemon.Log())
	}
	code = run()
	if code != 0 {
		fmt.Fprintf(os.Stderr, "--- the daemon's log\n%s---\n", s.Daemon.Log())
	}
	if err := s.Daemon.Stop(ctx); err != nil {
		return code, err
	}
	return code, errors.Join(NothingLeft(s.Pool, dir, s.Before), s.Pool.Down(ctx), RemoveDir(dir))
}
