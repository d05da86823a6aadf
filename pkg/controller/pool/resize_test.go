package pool

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func TestReserveRemedyWarnsOnlyOfACommandThatCanSetTheSize(t *testing.T) {
	for value, want := range map[string]string{
		"auto": "free up space and run `zfs set refreservation=auto tank/v`, but not while a pod uses the volume with local access",
		"4096": "free up space and run `zfs set refreservation=4096 tank/v`",
	} {
		if got := ReserveRemedy(zfs.Setting{Name: "refreservation", Value: value}, "tank/v"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
