package main

import (
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func explainClaim(c *cobra.Command, flags *config.Flags, name string) (rebind.Explanation, error) {
	namespace, claim, _ := strings.Cut(name, "/")
	if !volume.ValidSubdomain(namespace) || !volume.ValidSubdomain(claim) {
		return rebind.Explanation{}, fmt.Errorf("--decision is about a claim, but the argument is %q: write NAMESPACE/CLAIM", volume.Printable(name))
	}
	cfg, err := loadConfig(c, flags)
	if err != nil {
		return rebind.Explanation{}, err
	}
	return api.ExplainClaim.Call(c.Context(), filepath.Join(cfg.HostRoot, api.SummarySocket(cfg)), volume.Owner{Namespace: namespace, Claim: claim}, nil)
}

func printExplanation(w io.Writer, e rebind.Explanation) error {
	rows := [][]string{{"Claim:", e.Claim}, {"Decision:", e.Decision}}
	for _, v := range e.Volumes {
		if v.Rule == "" {
			rows = append(rows, []string{"Candidate:", v.Description})
		} else {
			rows = append(rows, []string{"Excluded:", v.Description}, []string{"  Rule:", fmt.Sprintf("%s: %s", v.Rule, v.Reason)})
		}
	}
	return printRows(w, rows)
}
