//go:build guest

package nfsconf

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestGuestNFSUtilsReadsTheSameValues(t *testing.T) {
	compare := func(name string, f files) {
		out, err := exec.Command("nfsconf", "--file", filepath.Join(f.write(t), File), "--get", "mountd", "dir").Output()
		if _, absent := errors.AsType[*exec.ExitError](err); err != nil && !absent {
			t.Fatal(err)
		}
		if got, want := f.get(t).Text, strings.TrimSuffix(string(out), "\n"); got != want {
			t.Errorf("%s: %q, but nfsconf reads %q in %q", name, got, want, f)
		}
	}
	for name, c := range cases {
		compare(name, c.files)
	}
	for seed := range 40 {
		compare(fmt.Sprint("seed ", seed), noise.Example(seed))
	}
}
