package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/test/k8s/specs"
)

// suiteFiles holds the chart's values, an admission policy and a driver definition for each protocol.
const suiteFiles = "test/k8s/e2e"

// specTimeout limits a spec without its cleanup.
const specTimeout = time.Hour

// suite runs the specs of Kubernetes' External Storage suite, each in its own process, and records the results.
type suite struct {
	built       string // directory of the program
	results     specs.Results
	revision    string
	focus, skip string // regular expressions
	part        string // such as 3/10
	jobs        int
	local       bool // gives the classes local access
}

// execute runs the specs that match focus, and returns the JSON report and the log. Failed specs are no error.
func (s suite) execute(ctx context.Context, protocol, focus string, flags ...string) (report, log []byte, err error) {
	dir, err := os.MkdirTemp(s.built, "report")
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	path := filepath.Join(dir, "report.json")
	log, failed := exec.CommandContext(ctx, filepath.Join(s.built, "suite"), append(flags, "-storage.testdriver", filepath.Join(suiteFiles, protocol+".yaml"),
		"-ginkgo.focus", focus, "-ginkgo.json-report", path, "-ginkgo.no-color", "-ginkgo.silence-skips")...).CombinedOutput()
	if report, err = os.ReadFile(path); err != nil {
		return nil, nil, fmt.Errorf("the suite wrote no report: %w%s", errors.Join(failed, err), tail(string(log)))
	}
	return report, log, nil
}

// list returns the specs of all protocols.
func (s suite) list(ctx context.Context) ([]specs.Spec, error) {
	var all []specs.Spec
	for _, story := range stories {
		report, _, err := s.execute(ctx, story.protocol, specs.Prefix, "-ginkgo.dry-run")
		if err != nil {
			return nil, err
		}
		list, err := specs.List(story.protocol, report)
		if err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// pending returns the selected specs that have not run or have failed.
func (s suite) pending(all []specs.Spec) ([]specs.Spec, error) {
	focus, err := regexp.Compile(s.focus)
	if err != nil {
		return nil, fmt.Errorf("cannot use the focus: %w", err)
	}
	skip, err := regexp.Compile(s.skip)
	if err != nil {
		return nil, fmt.Errorf("cannot use the pattern of specs to skip: %w", err)
	}
	part, err := specs.Part(all, s.part)
	if err != nil {
		return nil, fmt.Errorf("cannot use TARN_E2E_PART: %w", err)
	}
	selected := slices.DeleteFunc(part, func(spec specs.Spec) bool {
		return !focus.MatchString(spec.String()) || s.skip != "" && skip.MatchString(spec.String())
	})
	if len(selected) == 0 {
		return nil, errors.New("no spec is selected: change TARN_E2E_FOCUS or TARN_E2E_SKIP")
	}
	results, err := s.results.Read(selected...)
	return specs.Pending(selected, results), err
}

// resume passes the pending specs to run, unless there are none. It then prints the counts.
func (s suite) resume(ctx context.Context, run func([]specs.Spec) error) error {
	all, err := s.list(ctx)
	if err != nil {
		return err
	}
	pending, err := s.pending(all)
	if err != nil {
		return err
	}
	if len(pending) > 0 {
		err = run(pending)
	}
	return errors.Join(err, s.print(all))
}

// count prints the counts of earlier runs.
func (s suite) count(ctx context.Context) error {
	all, err := s.list(ctx)
	if err != nil {
		return err
	}
	return s.print(all)
}

func (s suite) print(all []specs.Spec) error {
	results, err := s.results.Read(all...)
	if err != nil {
		return err
	}
	fmt.Printf("\n%s\nResults and logs of failures: %s\n", specs.Table(all, results), s.results)
	return nil
}

// run runs specs, jobs at a time, and returns how many failed. A spec that is interrupted gets no result.
func (s suite) run(ctx context.Context, c *cluster, list []specs.Spec, jobs int) (int, error) {
	var failures atomic.Int32
	group, within := errgroup.WithContext(ctx)
	group.SetLimit(jobs)
	for _, spec := range list {
		group.Go(func() error {
			begin := time.Now()
			report, log, err := s.execute(within, spec.Protocol, spec.Focus(), "-ginkgo.timeout", specTimeout.String(),
				"-kubeconfig", c.kubeconfig("admin"), "-kubectl-path", c.program("kubectl"), "-provider", "skeleton")
			if within.Err() != nil {
				return context.Cause(within)
			}
			if err != nil {
				return err
			}
			state, reason, err := spec.Outcome(report)
			if err != nil {
				return fmt.Errorf("%w%s", err, tail(string(log)))
			}
			if state == specs.Failed {
				failures.Add(1)
			}
			c.report(begin, fmt.Sprintf("%-7s %s", state, spec.ID()), spec.Name)
			return s.results.Record(specs.Result{Spec: spec, State: state, Reason: reason, Revision: s.revision}, log)
		})
	}
	err := group.Wait()
	return int(failures.Load()), err
}
