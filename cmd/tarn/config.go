package main

import (
	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
)

// loadConfig is like readConfig, but also warns if the running daemon has another configuration.
// A daemon that does not answer is left to the command and to tarn check.
func loadConfig(c *cobra.Command, flags *config.Flags) (config.Config, error) {
	cfg, err := readConfig(c, flags)
	if err != nil {
		return cfg, err
	}
	if keys, err := client.CompareWithDaemon(c.Context(), cfg); len(keys) > 0 {
		f := check.Configuration(keys, err)
		c.PrintErrln("tarn: warning:", f.Found+":", f.Advice)
	}
	return cfg, nil
}
