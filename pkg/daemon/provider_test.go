package daemon

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
)

func TestTheProviderHidesItsMemoryBeforeItReadsAKey(t *testing.T) {
	t.Cleanup(func() {
		if err := unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0); err != nil {
			t.Error(err)
		}
	})
	dir := t.TempDir()
	if err := RunProvider(t.Context(), "unix://"+dir+"/kms.sock", dir+"/missing", quiet.Logger()); err == nil {
		t.Fatal("the provider runs without keys")
	}
	if dumpable, err := unix.PrctlRetInt(unix.PR_GET_DUMPABLE, 0, 0, 0, 0); err != nil || dumpable != 0 {
		t.Errorf("other processes of the same user can read the provider's memory: %d, %v", dumpable, err)
	}
}
