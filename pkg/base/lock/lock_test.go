package lock

import (
	"errors"
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func wantKind(t *testing.T, err, kind error) {
	t.Helper()
	if !errors.Is(err, kind) {
		t.Errorf("got %v, want %v", err, kind)
	}
}

func TestSecondProcess(t *testing.T) {
	for _, c := range []struct {
		name, instance      string
		protocols, parents  []string
		take, idle, covered error
	}{
		{"other parent", "a", []string{"nfs", "iscsi"}, []string{"tank/b"}, fault.Precondition, nil, fault.Precondition},
		{"successor", "a", []string{"nfs"}, []string{"tank/a", "tank/b"}, fault.Unavailable, fault.Unavailable, nil},
		{"other protocol", "a", []string{"iscsi", "iscsi"}, []string{"tank/b"}, nil, nil, nil},
		{"other instance", "b", []string{"nfs"}, []string{"tank/b"}, nil, nil, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			first := &Instance{Dir: t.TempDir() + "/locks", Name: "a", Protocols: []string{"nfs"}, Parents: []string{"tank/a"}}
			second := &Instance{Dir: first.Dir, Name: c.instance, Protocols: c.protocols, Parents: c.parents}
			wantKind(t, errors.Join(first.Take(), first.Take()), nil)
			wantKind(t, second.CheckIdle(c.parents[0]), c.idle)
			wantKind(t, second.CheckParents(), c.covered)
			wantKind(t, second.Take(), c.take)
			if c.take != nil && second.held != nil {
				t.Error("a refused process keeps a lock")
			}
			wantKind(t, errors.Join(first.Close(), second.CheckParents(), second.Take(), second.Close()), nil)
		})
	}
}

func TestOpenRefusesALink(t *testing.T) {
	dir := t.TempDir()
	wantKind(t, os.Symlink(dir+"/target", dir+"/lock"), nil)
	if _, err := Open(dir + "/lock"); err == nil {
		t.Error("Open followed a symbolic link")
	}
}
