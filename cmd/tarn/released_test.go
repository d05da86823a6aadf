package main

import (
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/test/released"
)

func TestReleasedCommandsAndFlags(t *testing.T) {
	var commands, flags []string
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		name := c.CommandPath()
		commands = append(commands, name)
		for _, alias := range c.Aliases {
			commands = append(commands, c.Parent().CommandPath()+" "+alias)
		}
		c.InitDefaultVersionFlag()
		own, settings := splitFlags(c)
		if listsSettings(c) {
			own.AddFlagSet(settings)
		} else if settings.HasFlags() {
			flags = append(flags, name+": the configuration flags of serve")
		}
		own.VisitAll(func(f *pflag.Flag) {
			flags = append(flags, fmt.Sprintf("%s: --%s=%s", name, f.Name, f.DefValue))
			if f.Shorthand != "" {
				flags = append(flags, fmt.Sprintf("%s: -%s for --%s", name, f.Shorthand, f.Name))
			}
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	root := rootCommand()
	root.InitDefaultCompletionCmd()
	visit(root)
	released.Check(t, "command", commands)
	released.Check(t, "flag", flags)
}

func TestReleasedSettings(t *testing.T) {
	paths := func(v any) map[string]any {
		text, err := yaml.Marshal(v)
		if err != nil {
			t.Fatal(err)
		}
		return pathsOfYAML(t, text)
	}
	released.Check(t, "setting", slices.Collect(maps.Keys(paths(sampleResult(config.Default)))))
	released.Check(t, "ha-setting", slices.Collect(maps.Keys(paths(sampleResult(ha.Parse)))))
	var defaults []string
	for path, value := range paths(config.Default()) {
		if _, isObject := value.(map[string]any); !isObject && !strings.Contains(path, "[]") {
			defaults = append(defaults, fmt.Sprintf("%s=%v", path, value))
		}
	}
	released.Check(t, "setting-default", defaults)
}

func TestReleasedParameters(t *testing.T) {
	released.Check(t, "parameter", append(class.KnownParameters(), class.ParamSelector))
	released.Check(t, "parameter-mutable", class.MutableParameters(""))
	released.Check(t, "parameter-ephemeral", ephemeral.KnownAttributes())
}

// The schema adds the values that have no default.
func TestReleasedChartValues(t *testing.T) {
	paths := func(name string) map[string]any {
		text, err := os.ReadFile("../../deploy/helm/tarn/" + name)
		if err != nil {
			t.Fatal(err)
		}
		return pathsOfYAML(t, text)
	}
	values := slices.Collect(maps.Keys(paths("values.yaml")))
	plain := strings.NewReplacer(".items.properties.", "[].", ".properties.", ".")
	for path := range paths("values.schema.json") {
		if parts := strings.Split(path, "."); len(parts) > 1 && parts[0] == "properties" && parts[len(parts)-2] == "properties" {
			values = append(values, plain.Replace(strings.TrimPrefix(path, "properties.")))
		}
	}
	released.Check(t, "chart", values)
}

func pathsOfYAML(t *testing.T, text []byte) map[string]any {
	t.Helper()
	var document any
	if err := yaml.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	return released.Paths(document)
}

// sampleResult returns a sample of a function's first result.
func sampleResult(function any) any {
	return released.Sample(reflect.TypeOf(function).Out(0)).Interface()
}
