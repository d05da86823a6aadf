package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// record runs a piece and stores its result. An error means that there is no result.
func (j job) record(ctx context.Context, p piece) (r result, err error) {
	r = result{State: passed, Version: j.version, Commit: j.commit}
	suffix := ".log"
	if j.startOnly {
		r.State, suffix = started, ".start.log"
	}
	if r.Inputs, err = j.inputsKey(p); err != nil {
		return r, err
	}
	if r.Systems, err = j.systems(ctx, p); err != nil {
		return r, err
	}
	output, err := os.Create(j.logFile(p, suffix))
	if err != nil {
		return r, err
	}
	defer output.Close()
	j.out.Printf("%s: running, see %s", p.name, output.Name())
	began := time.Now()
	failure := j.play(ctx, p, output)
	r.Seconds = int(time.Since(began).Seconds())
	if failure != nil {
		r.State = failed
		r.Reason, err = reasonOf(failure, output.Name())
	}
	if err := errors.Join(err, context.Cause(ctx), j.checkTree(), j.keepClusterLogs(p)); err != nil {
		return r, err
	}
	j.out.Printf("%s: %s after %s %s", p.name, r.State, r.took(), r.Reason)
	if j.startOnly {
		return r, nil
	}
	return r, j.results.add(p.name, r)
}

var failedTest = regexp.MustCompile(`--- FAIL: (\S+)`)

// reasonOf describes a failure in one line. It names the failed tests, because the log stays on this machine.
func reasonOf(failure error, log string) (string, error) {
	text, err := os.ReadFile(log)
	var tests []string
	for _, match := range failedTest.FindAllSubmatch(text, -1) {
		tests = append(tests, string(match[1]))
	}
	reason := strings.ReplaceAll(failure.Error(), "\n", "; ")
	if len(tests) > 0 {
		reason += ", in " + strings.Join(unique(tests), " ")
	}
	return reason, err
}

func (q qualifier) logsDir() string { return filepath.Join(q.dir, "logs") }

func (q qualifier) logFile(p piece, suffix string) string {
	return filepath.Join(q.logsDir(), p.name+suffix)
}

// keepClusterLogs moves the logs of test/k8s beside the piece's log, because the next cluster would remove them.
func (j job) keepClusterLogs(p piece) error {
	if j.startOnly {
		return nil // the checkout is the user's
	}
	for dir, suffix := range map[string]string{"build/k8s/run/logs": ".logs", "build/k8s-e2e-local": ".specs"} {
		if err := os.RemoveAll(j.logFile(p, suffix)); err != nil {
			return err
		}
		err := os.Rename(filepath.Join(j.tree, dir), j.logFile(p, suffix))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
