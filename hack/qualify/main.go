// Command qualify runs the tests that a release must pass. It keeps their results in the repository.
// Run it with `make qualify`. docs/development/testing.md describes it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

var (
	coreOnly  = flag.Bool("core", false, "select the pieces that test each promise about data once")
	startOnly = flag.Bool("start", false, "stop each piece at its first test, and store no result")
	tableOnly = flag.Bool("table", false, "print the table, and run nothing")
	namesOnly = flag.Bool("names", false, "print the pieces' names as JSON, and run nothing")
	limit     = flag.Duration("limit", pieceLimit, "the time after which a piece fails")
	timeGiven = flag.Duration("time", 0, "start only the pieces that are expected to end within this time")
	jobCount  = flag.Int("jobs", min(2, runtime.NumCPU()), "the number of pieces that run at once")
)

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "qualify:", err)
		os.Exit(1)
	}
}

func run(names []string) error {
	if *limit <= 0 {
		return errors.New("the limit must be above zero, such as 90m")
	}
	if *timeGiven < 0 {
		return errors.New("the time must not be negative")
	}
	if *jobCount < 1 {
		return errors.New("the number of jobs must be at least 1")
	}
	if err := unsetRepository(); err != nil {
		return err
	}
	cache, err := cacheDir()
	if err != nil {
		return err
	}
	q := qualifier{pieces: pieces, limit: *limit, jobs: *jobCount, tree: ".", dir: filepath.Join(cache, "qualify"), out: log.New(os.Stdout, "", 0), startOnly: *startOnly}
	q.results = &resultsFile{path: resultsPath}
	if *timeGiven > 0 {
		q.deadline = time.Now().Add(*timeGiven)
	}
	if *coreOnly {
		q.pieces = corePieces()
	}
	if *namesOnly {
		return q.printNames()
	}
	if err := q.readTree(); err != nil {
		return err
	}
	if *tableOnly {
		return q.table()
	}
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // a handler would undo nohup
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	defer stop()
	return q.qualify(ctx, names)
}

// cacheDir returns the same directory as hack/vm/lib.sh.
func cacheDir() (string, error) {
	if dir := os.Getenv("TARN_CACHE"); dir != "" {
		return filepath.Abs(dir)
	}
	dir, err := os.UserCacheDir()
	return filepath.Join(dir, "tarn"), err
}

// unsetRepository removes the variables that hooks and `git rebase --exec` set. They would point git in the jobs'
// clones at the user's repository.
func unsetRepository() error {
	return errors.Join(os.Unsetenv("GIT_DIR"), os.Unsetenv("GIT_WORK_TREE"), os.Unsetenv("GIT_INDEX_FILE"))
}

func git(tree string, args ...string) (string, error) {
	out, err := exec.Command("git", append([]string{"-C", tree}, args...)...).Output()
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		err = fmt.Errorf("cannot run git %s: %s", args[0], strings.TrimSpace(string(exit.Stderr)))
	}
	return strings.TrimSpace(string(out)), err
}
