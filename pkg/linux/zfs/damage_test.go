package zfs

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

type damagedModule struct {
	module
	found Damage
	err   error
}

func (m damagedModule) damage(string) (Damage, error) { return m.found, m.err }

// statusRunner prints the end of `zpool status`.
type statusRunner struct {
	Runner
	end string
}

func (r statusRunner) Run(context.Context, run.Cmd) ([]byte, error) {
	return []byte("  pool: tank\n state: ONLINE\n\n" + r.end + "\n"), nil
}

func TestDamageIsReadFromZpoolOnlyIfTheModuleFails(t *testing.T) {
	const intact, damaged = "errors: No known data errors", "errors: 2 data errors, use '-v' for a list"
	named := Damage{Datasets: []string{"tank/v"}}
	for name, c := range map[string]struct {
		module damagedModule
		status string
		want   Damage
		fails  bool
	}{
		"module":          {module: damagedModule{found: named}, status: intact, want: named},
		"unknown release": {module: damagedModule{err: errors.ErrUnsupported}, status: intact},
		"missing key":     {module: damagedModule{found: named, err: unix.EACCES}, status: damaged, want: Damage{HasUnnamed: true}},
		"suspended":       {module: damagedModule{err: unix.EAGAIN}, status: intact, fails: true},
		"no count":        {module: damagedModule{err: unix.ENXIO}, status: "config: The configuration cannot be determined.", fails: true},
	} {
		client := &Client{run: statusRunner{end: c.status}, module: c.module}
		if got, err := client.Damage(t.Context(), "tank/csi"); !reflect.DeepEqual(got, c.want) || (err != nil) != c.fails {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
	}
}
