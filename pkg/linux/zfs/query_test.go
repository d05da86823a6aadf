package zfs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// printer prints the properties of its datasets as `zfs get -Hp` does.
type printer struct {
	Runner
	datasets []Dataset
	commands int
}

func (p *printer) Run(_ context.Context, c run.Cmd) ([]byte, error) {
	p.commands++
	var out strings.Builder
	for _, d := range p.datasets {
		names := strings.Split(c.Args[len(c.Args)-2], ",")
		if names[0] == "all" {
			names = slices.Sorted(maps.Keys(d.properties))
		}
		for _, name := range names {
			property, set := d.properties[name]
			if !set {
				property = Property{"-", "-"}
			}
			if property.isOwn() || !slices.Contains(c.Args, "-s") {
				columns := strings.NewReplacer(",", "\t", "name", d.Name, "property", name, "value", property.Value, "source", property.Source)
				out.WriteString(columns.Replace(c.Args[3]) + "\n")
			}
		}
	}
	return []byte(out.String()), nil
}

// wantExact checks that the datasets are read unchanged with that many commands.
func wantExact(t rapid.TB, commands int, datasets ...Dataset) {
	p := &printer{datasets: datasets}
	got, err := (&Client{run: p}).Children(context.Background(), "tank")
	if diff := cmp.Diff(datasets, got, cmp.AllowUnexported(Dataset{})); err != nil || diff != "" || p.commands != commands {
		t.Fatalf("%v after %d commands (-want +got)\n%s", err, p.commands, diff)
	}
}

func wantValuesExact(t rapid.TB, local, received string) {
	commands := 1
	if strings.ContainsAny(local+received, "\t\n") {
		commands = 3
	}
	wantExact(t, commands,
		NewDataset("tank/a", map[string]Property{"a:note": {local, "local"}, "tarn:name": {"a", "local"}}),
		NewDataset("tank/b", map[string]Property{"tarn:name": {"b", "local"}, "z:note": {received, "received"}}))
}

func TestAnyValueIsReadExactly(t *testing.T) {
	parts := rapid.SliceOfN(rapid.SampledFrom([]string{
		"x", "-", "\t", "\n", "\tlocal", "x\tlocal\tx\n", "tank/b\ttarn:name\t", "tank/a\ttarn:node.n\t", "tank/c\ttarn:name\tx\tlocal\tx",
	}), 0, 8)
	rapid.Check(t, func(t *rapid.T) {
		wantValuesExact(t, strings.Join(parts.Draw(t, "local"), ""), strings.Join(parts.Draw(t, "received"), ""))
	})
}

func TestManyPropertiesAreReadInBatches(t *testing.T) {
	properties := map[string]Property{}
	for i := range framedBatch + 1 {
		properties[fmt.Sprint("a:", i)] = Property{"\n", "local"}
	}
	wantExact(t, 4, NewDataset("tank/a", properties))
}

func FuzzParse(f *testing.F) {
	f.Add("v", "")
	f.Add("x\tlocal\ntank/b\ttarn:name\tx", "y")
	f.Add("x\tlocal\tx\ntank/b\ttarn:node.n\tx\tlocal\tx", "y")
	f.Add("\n\t\n", "\r\xff")
	f.Fuzz(func(t *testing.T, local, received string) { wantValuesExact(t, local, received) })
}
