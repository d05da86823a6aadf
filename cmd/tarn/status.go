package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/command/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/dispatch"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// statusRows limits each part of `tarn status`, so that a large installation fits on one screen too.
const statusRows = 5

func statusCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the problems, hosts and pools, and how well the claims are protected",
		Long: `Show the problems, hosts and pools on one screen, and count the claims that have
snapshots, a backup and a standby. Long lists show their worst rows, and -o wide shows
all. The daemon must be running. A router covers all its hosts.

The exit status is 1 if a host or a pool cannot be read, but not for other problems.`,
		Example:     `  tarn status`,
		Args:        cobra.NoArgs,
		Annotations: map[string]string{olderCommand: "tarn check"},
	}
	flags, out := config.Bind(c.Flags()), bindOutput(c, formatWide)
	c.RunE = func(c *cobra.Command, _ []string) error {
		fleet, cfg, err := loadFleet(c, flags)
		if err != nil {
			return err
		}
		var ofRouter []status.Problem
		if cfg.Mode == config.Router {
			ofRouter, err = client.Problems(c.Context(), cfg)
		}
		overview, unread := fleet.Overview(c.Context(), ofRouter)
		err = errors.Join(err, unread)
		return errors.Join(printAs(out, overview, statusScreen{isWide: out.format == formatWide, isPartial: err != nil}.print), err)
	}
	return c
}

// statusScreen writes the text of `tarn status`.
type statusScreen struct{ isWide, isPartial bool }

func (s statusScreen) print(w io.Writer, o dispatch.Overview) error {
	rows := slices.Concat(s.cut(s.problemRows(o.Problems)), s.cut(hostRows(o.Hosts)), s.cut(poolRows(o.Pools)), s.cut(restoreRows(o.Hosts)))
	n, where := o.Claims, ""
	if s.isPartial {
		where = " in the readable pools"
	}
	return printRows(w, append(rows, []string{
		fmt.Sprintf("Claims%s: %d. With snapshots: %d. With a backup: %d. With a standby: %d.", where, n.Total, n.WithSnapshots, n.WithBackup, n.WithStandby),
	}))
}

// cut shortens a table, and adds the empty line after it.
func (s statusScreen) cut(rows [][]string) [][]string {
	if len(rows) == 0 {
		return nil
	}
	if !s.isWide && len(rows) > statusRows+1 {
		rows = append(rows[:statusRows], []string{fmt.Sprintf("... and %d more: see -o wide", len(rows)-statusRows)})
	}
	return append(rows, nil)
}

func (s statusScreen) problemRows(list []dispatch.Problem) [][]string {
	switch {
	case len(list) == 0 && s.isPartial:
		return [][]string{{"The status is incomplete: see the error below."}}
	case len(list) == 0:
		return [][]string{{"No problems."}}
	}
	rows := [][]string{{"SEVERITY", "ON", "PROBLEM (-o wide adds the remedy)"}}
	for _, p := range list {
		if s.isWide {
			rows[0][2], p.Summary = "PROBLEM", p.Summary+": "+p.Message
		}
		rows = append(rows, []string{p.Severity, cmp.Or(p.Host, "router"), p.Summary})
	}
	return rows
}

func hostRows(list []dispatch.HostRow) [][]string {
	var silent, answering [][]string
	for _, h := range list {
		if h.Error != "" {
			silent = append(silent, []string{h.Name, "unknown", h.Version, ""})
		} else {
			answering = append(answering, []string{h.Name, "up", h.Version, strings.Join(h.Targets, ",")})
		}
	}
	return slices.Concat([][]string{{"HOST", "STATE", "VERSION", "BACKUP TARGETS"}}, silent, answering)
}

// poolRows begins with the pools that are not online, and continues with the fullest.
func poolRows(list []dispatch.PoolRow) [][]string {
	percent := func(p dispatch.PoolRow) float64 {
		return 100 * float64(p.UsedBytes) / float64(max(p.UsedBytes+p.AvailableBytes, 1))
	}
	urgency := func(p dispatch.PoolRow) float64 {
		if p.State != "ONLINE" {
			return 101
		}
		return percent(p)
	}
	rows := [][]string{{"POOL", "HOST", "STATE", "USED", "FREE", "VOLUMES", "IN TRASH"}}
	for _, p := range slices.SortedStableFunc(slices.Values(list), func(a, b dispatch.PoolRow) int { return cmp.Compare(urgency(b), urgency(a)) }) {
		if p.State == "" {
			rows = append(rows, []string{p.Name, p.Host, "unknown", "", "", "", ""})
			continue
		}
		rows = append(rows, []string{
			p.Name, p.Host, p.State, fmt.Sprintf("%.0f%%", percent(p)), volume.Size(p.AvailableBytes).Rounded(), fmt.Sprint(p.Volumes), fmt.Sprint(p.InTrash),
		})
	}
	return rows
}

func restoreRows(hosts []dispatch.HostRow) (rows [][]string) {
	for _, h := range hosts {
		for _, r := range h.Restores {
			state := r.Progress.Text
			if !r.Ended.IsZero() {
				state = "ended: repeat it for the result"
			}
			rows = append(rows, []string{r.Key + " --detach", h.Name, state})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	return append([][]string{{"RESTORE", "HOST", "PROGRESS"}}, rows...)
}
