package zfs

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

func TestCommandLinesHideWrappedKeys(t *testing.T) {
	client, err := New(run.New(quiet.Logger()), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel() // the error has the command line, and no process starts
	c := run.Cmd{Tool: "zfs", Args: []string{"set", `tarn:key={"ciphertext":"wrapped"}`, "tarn:key.0f.1=wrapped-part", "tarn:size=12345", "tank/v"}}
	_, err = client.run.Run(ended, c)
	if want := "zfs set tarn:key=[masked] tarn:key.0f.1=[masked] tarn:size=12345 tank/v"; err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
