// Package importer is the Kubernetes part of `kubectl tarn import`. It moves a claim between two PersistentVolumes
// that stand for the same dataset: the old driver's and Tarn's. An undo is the same move in the other direction.
//
// It keeps nothing on the user's computer. Its state is an annotation of both PersistentVolumes (journal.go).
// docs/development/import.md explains the order of the steps.
package importer

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Action is what a command does with its claims.
type Action string

// These values are stored.
const (
	Import Action = "import"
	Undo   Action = "undo"
	Finish Action = "finish"
)

// Selection names claims, or else filters all of them. Empty fields match everything.
type Selection struct {
	Claims              []volume.Owner
	Namespace, OldClass string
}

// Importer runs one command.
type Importer struct {
	Kube kubectl.Caller
	// Host runs a step on the storage host.
	Host func(context.Context, importing.Request) (importing.Answer, error)
	// Driver is Tarn's name in the cluster.
	Driver string
	Out    io.Writer

	Action Action
	// Class is the new StorageClass. It can be empty for the claims whose import has begun.
	Class                     string
	IsDryRun, LeavesSnapshots bool
}

// job is the work on one claim.
type job struct {
	*Importer
	journal journal
	// theirs is the old driver's PersistentVolume, and ours is Tarn's. These three are nil while they do not exist.
	theirs, ours *kubectl.Volume
	claim        *kubectl.Claim
	// class and answer are results of the check.
	class  *kubectl.Class
	answer importing.Answer

	// idle is the reason why there is nothing to do.
	idle             string
	obstacles, notes []string
	// edits lists what the user must change in the manifests.
	edits []string
}

// Run checks all selected claims, and then works on those without an obstacle. A failure does not stop the others.
func (im *Importer) Run(ctx context.Context, s Selection) error {
	jobs, err := im.selectJobs(ctx, s)
	if err != nil {
		return err
	}
	if len(jobs) == 0 {
		_, err := fmt.Fprintf(im.Out, "nothing to %s: no claim matches\n", im.Action)
		return err
	}
	for _, j := range jobs {
		if j.isReady() {
			j.addObstacles(j.check(ctx))
		}
	}
	if err := cmp.Or(ctx.Err(), printPlan(im.Out, jobs)); err != nil {
		return err
	}
	failures := 0
	for _, j := range jobs {
		if j.isReady() && !im.IsDryRun {
			if err := cmp.Or(j.runAndReport(ctx), ctx.Err()); err != nil {
				return err
			}
		}
		failures += min(len(j.obstacles), 1)
	}
	if failures > 0 {
		return fmt.Errorf("%d of %d claims need your attention", failures, len(jobs))
	}
	return nil
}

func (j *job) isReady() bool { return j.idle == "" && len(j.obstacles) == 0 }

// addObstacles ignores nil errors.
func (j *job) addObstacles(errs ...error) {
	for _, err := range errs {
		if err != nil {
			j.obstacles = append(j.obstacles, strings.Split(err.Error(), "\n")...)
		}
	}
}

func (j *job) addNotes(notes ...string) {
	for _, note := range notes {
		if !slices.Contains(j.notes, note) {
			j.notes = append(j.notes, note)
		}
	}
}

func (j *job) request(step importing.Step) importing.Request {
	r := j.journal.Request
	r.Step = step
	return r
}

// onHost returns the function that runs a step on the storage host.
func (j *job) onHost(step importing.Step) func(context.Context) error {
	return func(ctx context.Context) error {
		answer, err := j.Host(ctx, j.request(step))
		j.addNotes(answer.Notes...)
		return err
	}
}

// run does all steps of the action. Each of them skips what an interrupted command has done.
func (j *job) run(ctx context.Context) error {
	steps := map[Action][]func(context.Context) error{
		Import: {j.begin, j.onHost(importing.Prepare), j.reserve, j.deleteClaim, j.onHost(importing.Move), j.createClaim, j.endImport},
		Undo:   {j.begin, j.onHost(importing.Return), j.resizeZFSVolume, j.reserve, j.deleteClaim, j.createClaim, j.endUndo},
		Finish: {j.beginFinish, j.onHost(importing.Finish), j.deleteZFSVolume, j.endFinish},
	}[j.Action]
	for _, step := range steps {
		// Kubernetes' controllers change the same objects. Each step that writes reads them again first.
		err := await(ctx, "the objects to stop changing", func() (bool, error) {
			if err := step(ctx); !kubectl.IsConflict(err) {
				return true, err
			}
			return false, nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
