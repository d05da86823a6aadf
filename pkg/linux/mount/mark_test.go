package mount

import (
	"errors"
	"os/exec"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

func TestAMarkDoesNotCountBesideAnotherSignature(t *testing.T) {
	for found, want := range map[Content]string{
		{}: "serial",
		parseBlkid("TYPE=ext4\nUSAGE=filesystem"):    "serial",
		parseBlkid("PTTYPE=dos"):                     "",
		parseBlkid("TYPE=crypto_LUKS\nUSAGE=crypto"): "",
	} {
		if got := found.withSample(&diskio.Sample{NonZero: true, Mark: "serial"}, 64*mib); got.Mark != want {
			t.Errorf("%q has the mark %q, want %q", got.Description, got.Mark, want)
		}
	}
}

func TestAMissingMkfsIsDetectedBeforeItRuns(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	if err := NewFilesystems(nil).RequireMkfs("xfs"); !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("got %v", err)
	}
}
