package main

import (
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/yamlout"
	"github.com/tarn-csi/tarn/pkg/cli/help"
)

// The values of --output.
const (
	formatJSON = "json"
	formatYAML = "yaml"
	formatWide = "wide"
)

// printer holds the output format of a command. An empty format means the command's default.
type printer struct {
	command *cobra.Command
	format  string
	// file is the value of --output if that value is a file name; see allowFile.
	file string
}

// bindOutput adds the flags --output and --json, and sets c.PreRunE to validate them. The
// command accepts the formats in more in addition to JSON and YAML.
func bindOutput(c *cobra.Command, more ...string) *printer {
	o := &printer{command: c}
	formats := append([]string{formatJSON, formatYAML}, more...)
	c.Flags().StringVarP(&o.format, "output", "o", "", "output format: "+strings.Join(formats, ", "))
	asJSON := c.Flags().Bool("json", false, help.Flag("json"))
	c.PreRunE = func(*cobra.Command, []string) error {
		switch o.format = input.Word(o.format); {
		case o.format != "" && !slices.Contains(formats, o.format):
			return fmt.Errorf("--output is %q; it must be one of %s", o.format, strings.Join(formats, ", "))
		case *asJSON && o.format != "" && o.format != formatJSON:
			return fmt.Errorf("cannot combine --json with --output %s: pass only one of them", o.format)
		case *asJSON:
			o.format = formatJSON
		}
		return nil
	}
	return o
}

// allowFile lets --output also name a file. A file name must contain a dot or a slash, so that a
// mistyped format does not become a file.
func (o *printer) allowFile() {
	c, checkFormat := o.command, o.command.PreRunE
	c.Flags().Lookup("output").Usage = "a file to update, such as keys.json, or the format to print: json, yaml"
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if strings.ContainsAny(o.format, "./") {
			o.file, o.format = o.format, ""
		}
		if err := checkFormat(c, args); err != nil {
			return fmt.Errorf("%w, or a file name with a dot or a slash", err)
		}
		return nil
	}
}

// printAs prints v as JSON or YAML. For all other formats, it calls text.
func printAs[T any](o *printer, v T, text func(io.Writer, T) error) error {
	w := o.command.OutOrStdout()
	switch o.format {
	case formatJSON:
		return printJSON(w, v)
	case formatYAML:
		return printYAML(w, v)
	}
	return text(w, v)
}

func printJSON[T any](w io.Writer, v T) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(v)
}

// printYAML prints one YAML document with the fields that v has in JSON.
func printYAML(w io.Writer, v any) error {
	text, err := yamlout.LikeJSON(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "---\n%s", text)
	return err
}
