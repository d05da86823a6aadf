package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func describeCommand() *cobra.Command {
	c := &cobra.Command{
		Use:  "describe VOLUME",
		Args: cobra.ExactArgs(1),
	}
	flags, out := config.Bind(c.Flags()), bindOutput(c)
	wantsDecision := c.Flags().Bool("decision", false, help.Flag("decision"))
	c.RunE = func(c *cobra.Command, args []string) error {
		if *wantsDecision {
			e, err := explainClaim(c, flags, strings.TrimSpace(args[0]))
			if err != nil {
				return err
			}
			return printAs(out, e, printExplanation)
		}
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		problems, problemsErr := client.Problems(c.Context(), cfg)
		if errors.Is(problemsErr, admin.ErrNotRunning) { // a router's commands need no daemon, and a host's fail next
			problemsErr = nil
		}
		fleet, err := openFleet(c, cfg)
		if err != nil {
			return err
		}
		d, err := fleet.Describe(c.Context(), strings.TrimSpace(args[0]))
		if d.ID == "" && len(d.History) == 0 && d.HistoryError == "" {
			return err
		}
		for _, p := range problems {
			if d.Volume != nil && p.Subject == status.ClaimSubject(d.Volume.Owner.String()) {
				d.Problems = append(d.Problems, string(p.Reason)+": "+p.Text())
			}
		}
		return errors.Join(printAs(out, d, func(w io.Writer, d dispatch.Description) error { return printDescription(w, d, time.Now()) }), err, problemsErr)
	}
	return c
}

var exportMeanings = map[string]string{
	report.ExportNone:    "no node has attached the volume",
	report.ExportOpen:    "all its nodes have access",
	report.ExportPartly:  "some of its nodes have no access",
	report.ExportMissing: "its nodes have no access",
	report.ExportStray:   "it is still exported, but attached to no node",
	report.ExportUnknown: "the server is down, or the volume's record is damaged",
}

func printDescription(w io.Writer, d dispatch.Description, now time.Time) error {
	var parts [][][]string
	if d.ID != "" {
		parts = append(parts, append(stateRows(d), nil))
	}
	if len(d.History) > 0 {
		parts = append(parts, historyRows(d.History))
	}
	if d.HistoryError != "" && (d.Volume != nil || d.ID == "") { // otherwise the command fails with that error
		parts = append(parts, [][]string{{"Warning:", "the history may be incomplete: " + d.HistoryError}, nil})
	}
	if d.ID != "" {
		parts = append(parts, protectionRows(d, now))
	}
	for _, rows := range parts {
		if err := printRows(w, rows); err != nil {
			return err
		}
	}
	return nil
}

func historyRows(history []dispatch.Point) [][]string {
	rows := [][]string{{"HISTORY", "PLACE", "DATA", "COMMAND"}}
	for _, p := range history {
		rows = append(rows, []string{printTime(p.Time), p.Place, p.Data, p.Command})
	}
	return append(rows, nil)
}

func stateRows(d dispatch.Description) [][]string {
	rows := [][]string{{"Volume:", d.ID}}
	if v := d.Volume; v != nil {
		rows = append(rows, [][]string{
			{"Owner:", v.Owner.String()},
			{"Host:", d.Host},
			{"Protocol:", v.Protocol},
			{"Size:", volume.Size(v.SizeBytes).Rounded() + ", with " + volume.Size(v.DataBytes).Rounded() + " of data"},
			{"Nodes:", strings.Join(v.PublishedTo, " ")},
			{"Export:", v.Export + ": " + exportMeanings[v.Export]},
		}...)
		if v.Access.Way != "" {
			rows = append(rows, []string{"Access:", formatAccess(v.Access)})
		}
		if v.KMS != "" {
			rows = append(rows, []string{"KMS:", v.KMS})
		}
		for _, c := range v.Conditions {
			rows = append(rows, []string{"Problem:", c.Reason + ": " + c.Message})
		}
		for _, text := range d.Problems {
			rows = append(rows, []string{"Problem:", text})
		}
		if v.MissingFiles != "" {
			rows = append(rows, []string{"Problem:", "it was restored without " + v.MissingFiles})
		}
	}
	return rows
}

func protectionRows(d dispatch.Description, now time.Time) [][]string {
	rows := [][]string{
		{"If you lost it now, you could get back:"},
		{"  Snapshot:", describeLastSnapshot(d, now)},
		{"  Backup:", describeLastBackup(d, now)},
		{"  Standby:", describeStandbyCopy(d, now)},
	}
	if d.BackupsError != "" {
		rows = append(rows, []string{"  Warning:", "cannot list all backups: " + d.BackupsError})
	}
	return rows
}

func describeLastSnapshot(d dispatch.Description, now time.Time) string {
	switch v := d.Volume; {
	case v == nil:
		return "unknown"
	case v.LastSnapshot != nil:
		return fmt.Sprintf("%s old (%s, the last of %d), unless the pool is lost too", formatSnapshotAge(now.Sub(v.LastSnapshot.Created)), v.LastSnapshot.Label(), v.RestorableSnapshots)
	case v.Schedule != "":
		return "none yet; the schedule is " + v.Schedule
	}
	return "none; `tarn protect --snapshots` sets a schedule"
}

// describeReadBack names the newest backup up to last whose data the verifications have downloaded completely.
func describeReadBack(d dispatch.Description, last backup.Row) string {
	if !last.ReadBack.IsZero() {
		return "; fully read back since " + printTime(last.ReadBack)
	}
	for _, b := range slices.Backward(d.Backups) {
		if !b.ReadBack.IsZero() && b.IsComplete() {
			return fmt.Sprintf("; the one of %s was fully read back since %s", printTime(b.Time), printTime(b.ReadBack))
		}
	}
	return "; not yet fully read back"
}

func describeLastBackup(d dispatch.Description, now time.Time) string {
	var policy report.Backup
	if d.Volume != nil {
		policy = d.Volume.Backup
	}
	switch b := d.LastBackup(); {
	case b != nil:
		text := fmt.Sprintf("%s old (%s in target %s)", formatSnapshotAge(now.Sub(b.Time)), printTime(b.Time), b.Target) + describeReadBack(d, *b)
		if b.Suspect {
			text += "; it is suspect after an audit"
		}
		if b.ID != d.Backups[len(d.Backups)-1].ID {
			text += "; a newer one is damaged or incomplete"
		}
		if d.Volume != nil && policy.Target == "" {
			text += "; the volume gets no new backups"
		}
		return text
	case len(d.Backups) > 0:
		return "only damaged or incomplete ones; see `tarn backup list`"
	case d.BackupsError != "" && !policy.Last.IsZero():
		return "unknown; the last one was made " + formatSnapshotAge(now.Sub(policy.Last)) + " ago"
	case d.BackupsError != "":
		return "none found"
	case policy.Target != "":
		return "none yet in target " + policy.Target
	}
	return "none; `tarn protect --backup` sets a target"
}

func describeStandbyCopy(d dispatch.Description, now time.Time) string {
	switch v := d.Volume; {
	case v == nil:
		var copies []string
		for _, r := range d.Standbys {
			copies = append(copies, fmt.Sprintf("the pool's copy on %s: %s", r.On, r.Age(now)))
		}
		return cmp.Or(strings.Join(copies, "; "), "none found")
	case !v.StandbyTime.IsZero():
		return fmt.Sprintf("%s old (on %s)", formatSnapshotAge(now.Sub(v.StandbyTime)), v.StandbyHost)
	case v.StandbyHost != "":
		return "not confirmed; the last complete round to " + v.StandbyHost + " may lack the volume: see `tarn pool status`"
	}
	return "none"
}
