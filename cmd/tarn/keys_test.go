package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/admin"
)

func TestKeysExplainsItsUsage(t *testing.T) {
	for line, want := range map[string]string{
		"keys rewrap":              "or --all",
		"keys rewrap tank/a --all": "only one of them",
		"keys rekey":               "tarn keys rekey VOLUME",
		"keys rewarp":              "tarn keys rewrap",
		"keys --help":              `"tarn key"`,
		"key --help":               `"tarn keys"`,
		"keys verify --mode node --address 127.0.0.1": "on the storage host",
	} {
		out, err := command(t, strings.Fields(line)...).CombinedOutput()
		if (err == nil) != strings.HasSuffix(line, "--help") || !strings.Contains(string(out), want) {
			t.Errorf("tarn %s: %v: %s", line, err, out)
		}
	}
}

func TestProgressAppearsOnlyOnATerminal(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	shown := func(r, w *os.File) string {
		progressLine{w}.show(admin.Progress{Done: 1, Total: 3, Text: "tank/too-long"})
		check(w.Close())
		out, _ := io.ReadAll(r) // a closed terminal returns EIO
		check(r.Close())
		return string(out)
	}
	r, w, err := os.Pipe()
	check(err)
	if got := shown(r, w); got != "" {
		t.Errorf("a pipe received %q", got)
	}
	r, err = os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	check(unix.IoctlSetPointerInt(int(r.Fd()), unix.TIOCSPTLCK, 0))
	check(unix.IoctlSetWinsize(int(r.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: 15}))
	n, err := unix.IoctlGetUint32(int(r.Fd()), unix.TIOCGPTN)
	check(err)
	w, err = os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	if got := shown(r, w); got != "\r[2/3] tank/too\r" {
		t.Errorf("a terminal received %q", got)
	}
}
