package nfsd

import (
	"context"
	"errors"
	"os/exec"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

type versionOfMountd struct {
	output string
	err    error
}

func (v versionOfMountd) Run(context.Context, run.Cmd) ([]byte, error) {
	return []byte(v.output), v.err
}

func TestOnlyAnOldOrUnknownMountdSquashesRootAboveTheExports(t *testing.T) {
	for _, c := range []struct {
		mountd          versionOfMountd
		squashes, fails bool
	}{
		{versionOfMountd{output: "rpc.mountd version 1.3.4\n"}, true, false},
		{versionOfMountd{output: "rpc.mountd version 2.5.2\n"}, true, false},
		{versionOfMountd{output: "rpc.mountd version 2.5.3\n"}, false, false},
		{versionOfMountd{output: "rpc.mountd version 2.10.1\n"}, false, false},
		{versionOfMountd{err: exec.ErrNotFound}, false, false},
		{versionOfMountd{output: "usage: rpc.mountd\n"}, true, true},
		{versionOfMountd{err: errors.New("killed")}, true, true},
	} {
		if got, err := (&Exporter{run: c.mountd}).hasOldMountd(t.Context()); got != c.squashes || (err != nil) != c.fails {
			t.Errorf("%+v gives %t, %v", c.mountd, got, err)
		}
	}
}

func TestAParentStaysOpenBelowAnExportWithAnotherAnonymousGroup(t *testing.T) {
	for line, wantsError := range map[string]bool{
		"/tank/csi\t*(root_squash,anongid=65534)":                false,
		"/tank/csi\t*(root_squash,anongid=100)":                  true,
		"/tank/csi\t*(no_root_squash,anongid=100)":               false,
		"/tank\t*(no_root_squash,all_squash,anongid=100)":        false,
		"/tank\t*(crossmnt,no_root_squash,all_squash,anongid=1)": true,
		"/tank/csi/pvc-1\t*(all_squash,anongid=100)":             false,
	} {
		if err := parseEtab(line).checkAnonymousGroup("/tank/csi"); (err != nil) != wantsError {
			t.Errorf("%q gives %v", line, err)
		}
	}
}
