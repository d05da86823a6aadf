package main

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

func takeoverCommand() *cobra.Command {
	c := &cobra.Command{
		Use:    "takeover REQUEST",
		Short:  "Run one step of an import for the kubectl plugin",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
	}
	flags := config.Bind(c.Flags())
	bindHost(c)
	c.RunE = func(c *cobra.Command, args []string) error {
		var request importing.Request
		if err := json.Unmarshal([]byte(args[0]), &request); err != nil {
			return fmt.Errorf("cannot parse the request: %w: use `kubectl tarn import`", err)
		}
		fleet, err := loadFleet(c, flags)
		if err != nil {
			return err
		}
		answer, err := fleet.TakeOver(c.Context(), request)
		if err != nil {
			return err
		}
		return json.NewEncoder(c.OutOrStdout()).Encode(answer)
	}
	return c
}
