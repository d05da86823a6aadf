package diskio

import (
	"io"
	"strings"
	"testing"
)

func TestTrimRefusesADirectoryOnAnotherDevice(t *testing.T) {
	err := serve(TrimArgs(t.TempDir(), 4095, 7, Region{Length: 1 << 30}), io.Discard)
	if err == nil || !strings.Contains(err.Error(), "is not on device 4095:7") {
		t.Errorf("got %v", err)
	}
}
