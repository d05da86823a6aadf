package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// printPlan writes a row for each claim, followed by its obstacles, notes and edits.
func printPlan(out io.Writer, jobs []*job) error {
	table, details := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0), ""
	rows := "CLAIM\tDATASET\tSTATE\n"
	for _, j := range jobs {
		state := cmp.Or(j.idle, "ready")
		if len(j.obstacles) > 0 {
			state = "blocked"
		}
		rows += fmt.Sprintf("%s\t%s\t%s\n", terminal.EscapeLine(j.name().String()), terminal.EscapeLine(cmp.Or(j.answer.Dataset, "-")), state)
		details += j.lines("", j.obstacles...) + j.lines("note: ", j.notes...) + j.lines("edit: ", j.edits...)
	}
	if details != "" {
		rows += "\n" + details
	}
	_, err := io.WriteString(table, rows)
	return errors.Join(err, table.Flush())
}

func (j *job) lines(prefix string, texts ...string) (all string) {
	for _, text := range texts {
		all += terminal.EscapeLine(j.name().String()+": "+prefix+text) + "\n"
	}
	return all
}

var results = map[Action]string{
	Import: "imported; start its workload, and end with --finish or --undo",
	Undo:   "returned to its old driver; its manifest must name the old class again",
	Finish: "finished",
}

// runAndReport returns only the errors of the output.
func (j *job) runAndReport(ctx context.Context) error {
	printed, result := len(j.notes), j.lines("", results[j.Action])
	if err := j.run(ctx); err != nil {
		j.addObstacles(err)
		result = j.lines("", "the "+string(j.Action)+" is incomplete: repeat the command to continue it")
	} else if j.Action == Import {
		j.addObstacles(j.checkClassOfClaim())
	}
	_, err := io.WriteString(j.Out, j.lines("note: ", j.notes[printed:]...)+j.lines("", j.obstacles...)+result)
	return err
}
