package main

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/cli/plugin"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/apply"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestPluginHasTheFlagsOfEachCommand(t *testing.T) {
	translated := map[string][]string{"backup restore": {"detach", "path", "pv-only", "to"}, "clone": {"pv-only"},
		"backup discard": {"dry-run", "yes", "output", "json"}, "recover": {"cluster"}}
	for _, theirs := range leaves(plugin.Root(nil)) {
		path := strings.NewReplacer("kubectl tarn ", "", "import", "takeover").Replace(theirs.CommandPath())
		if path == "choose" { // it only annotates claims
			continue
		}
		ours, rest, err := rootCommand().Find(strings.Fields(path))
		if err != nil || len(rest) > 0 {
			t.Errorf("tarn lacks the command %s: %v", path, err)
			continue
		}
		known := append([]string{"config", "namespace"}, translated[path]...)
		theirs.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Annotations[plugin.PassedAnnotation] == nil {
				return
			}
			known = append(known, f.Name)
			if same := ours.Flags().Lookup(f.Name); same == nil || same.NoOptDefVal != f.NoOptDefVal || same.Shorthand != f.Shorthand {
				t.Errorf("tarn %s lacks the plugin's --%s, or has another form of it", path, f.Name)
			}
		})
		own, _ := splitFlags(ours)
		own.VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && !slices.Contains(known, f.Name) {
				t.Errorf("the plugin lacks %s --%s: add it to pkg/cli/plugin/commands.go", path, f.Name)
			}
		})
	}
}

func TestPluginAcceptsThePrintedManifests(t *testing.T) {
	v := record.Recoverable{
		Name: "a", Owner: volume.Owner{Namespace: "shop", Claim: "data"},
		Capabilities: []volume.Capability{{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "xfs"}},
	}
	v.ID, v.Zone = "tank/a", "east"
	objects, _ := kube.PersistentVolumes(config.DefaultDriverName, []record.Recoverable{v}, nil)
	var text bytes.Buffer
	if err := errors.Join(kube.WriteManifests(&text, objects), kube.WriteBoundClaims(&text, objects), apply.Validate(text.Bytes(), install.DefaultDriver)); err != nil {
		t.Error(err)
	}
}

func TestPluginsTerminalCounts(t *testing.T) {
	remoteConsole = &podexec.Console{In: &podexec.Terminal{}, Err: &podexec.Terminal{Columns: 50}}
	defer func() { remoteConsole = nil }()
	if !isTerminal(os.Stdin) || isTerminal(os.Stdout) || terminalOf(os.Stderr).Columns != 50 {
		t.Error("the console is ignored")
	}
}
