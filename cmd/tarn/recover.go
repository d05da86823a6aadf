package main

import (
	"cmp"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func recoverCommand() *cobra.Command {
	c := &cobra.Command{Use: "recover [VOLUME...]", Args: cobra.ArbitraryArgs}
	flags, out, ask := config.Bind(c.Flags()), bindOutput(c), bindYes(c)
	dryRun := c.Flags().Bool("dry-run", false, help.Flag("dry-run"))
	clusters := c.Flags().StringSlice("cluster", nil, "select the volumes of this cluster: an ID from the list, or "+rebind.UnknownCluster)
	c.RunE = func(c *cobra.Command, args []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		socket := filepath.Join(cfg.HostRoot, api.SummarySocket(cfg))
		selection := rebind.Selection{Volumes: args, Clusters: input.List(input.Word(strings.Join(*clusters, ",")))}
		if c.Flags().Changed("cluster") && len(selection.Clusters) == 0 {
			return errors.New("--cluster is empty: name a cluster, or omit the flag to select all")
		}
		plan, err := api.PlanRecovery.Call(c.Context(), socket, selection, nil)
		if err != nil {
			return err
		}
		printWarnings(c, plan.Warnings...)
		if !*dryRun && plan.Refusal == "" && len(plan.Volumes) > 0 {
			if plan, err = applyRecovery(c, socket, selection, plan, ask); err != nil {
				return err
			}
		}
		err = printAs(out, recoveryOf(plan), printRecovery)
		for _, text := range append(plan.Failures, plan.Refusal) {
			if text != "" {
				err = errors.Join(err, errors.New(text))
			}
		}
		return err
	}
	return c
}

func applyRecovery(c *cobra.Command, socket string, s rebind.Selection, plan rebind.Plan, ask func(question, refusal string) error) (rebind.Plan, error) {
	var list strings.Builder
	if err := printRecovery(&list, recoveryOf(plan)); err != nil {
		return plan, err
	}
	if err := ask(list.String()+"\nAny pod that still uses these volumes loses them. Is their cluster lost? Type yes: ", "nothing was changed"); err != nil {
		return plan, err
	}
	line := progressLine{os.Stderr}
	defer line.replace("")
	return api.Recover.Call(c.Context(), socket, plan.Confirm(s), line.show)
}

// recovery is the JSON output of `tarn recover`.
type recovery struct {
	Volumes  []lostVolume `json:"volumes"`
	Warnings []string     `json:"warnings,omitempty"`
	Failures []string     `json:"failures,omitempty"`
	Refusal  string       `json:"refusal,omitempty"`
}

type lostVolume struct {
	Owner       volume.Owner `json:"owner"`
	Volume      string       `json:"volume"`
	UUID        string       `json:"uuid"`
	SizeBytes   int64        `json:"sizeBytes"`
	Place       string       `json:"place"`
	Nodes       []string     `json:"nodes,omitempty"`
	Cluster     string       `json:"cluster"`
	RecoveredAs string       `json:"recoveredAs,omitempty"`
}

func recoveryOf(p rebind.Plan) recovery {
	r := recovery{[]lostVolume{}, p.Warnings, p.Failures, p.Refusal}
	for _, l := range p.Volumes {
		r.Volumes = append(r.Volumes, lostVolume{l.Owner, l.Volume, l.UUID, l.SizeBytes, string(l.Place), l.Nodes, l.Cluster(), l.RecoveredAs})
	}
	return r
}

// printRecovery writes the table of `tarn recover`.
func printRecovery(w io.Writer, r recovery) error {
	if len(r.Volumes) == 0 {
		return printParagraph(w, "found no volume of another cluster")
	}
	rows := [][]string{{"CLAIM", "VOLUME", "SIZE", "STATE", "NODES", "CLUSTER"}}
	for _, v := range r.Volumes {
		state, nodes := "in "+v.Place, strings.Join(v.Nodes, ",")
		if v.RecoveredAs != "" {
			state, nodes = "recovered", ""
		}
		rows = append(rows, []string{v.Owner.String(), cmp.Or(v.RecoveredAs, v.Volume), volume.Size(v.SizeBytes).Rounded(), state, nodes, v.Cluster})
	}
	return printNarrowed(w, rows, narrowing{"VOLUME", 14, false}, narrowing{"CLAIM", 20, true})
}
