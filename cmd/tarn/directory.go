package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/cli/help"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
)

func directoryCommand() *cobra.Command {
	c := &cobra.Command{Use: "directory", Args: cobra.NoArgs}
	flags := config.Bind(c.Flags())
	out := bindOutput(c)
	watch := c.Flags().Bool("watch", false, help.Flag("watch"))
	c.RunE = func(c *cobra.Command, _ []string) error {
		cfg, err := loadConfig(c, flags)
		if err != nil {
			return err
		}
		if len(cfg.DirectoryServers()) == 0 {
			return errors.New("this machine has no list of hosts, and so no directory: set hosts, or run `tarn join`")
		}
		var last []byte
		show := func() error {
			answers, err := client.QueryDirectories(c.Context(), cfg)
			if err != nil || c.Context().Err() != nil {
				return err
			}
			o := directory.NewOverview(answers)
			line, err := json.Marshal(o)
			if err != nil || bytes.Equal(line, last) {
				return err
			}
			last = line
			return printOverview(out, o, *watch)
		}
		op.Every(c.Context(), time.Second, func() bool {
			err = show()
			return *watch && err == nil
		})
		return err
	}
	return c
}

func printOverview(out *printer, o directory.Overview, watch bool) error {
	if watch && out.format == formatJSON {
		return json.NewEncoder(out.command.OutOrStdout()).Encode(o)
	}
	err := printAs(out, o, func(w io.Writer, o directory.Overview) error {
		heading := ""
		if watch {
			heading = "--- " + time.Now().Format(time.DateTime) + "\n"
		}
		_, err := fmt.Fprint(w, heading, o)
		return err
	})
	if err == nil && !watch && len(o.Problems) > 0 {
		return exitCode(1)
	}
	return err
}
