package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/controller/meter"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func measured(namespace, claim string, r report.Rates) report.VolumeUsage {
	return report.VolumeUsage{ID: "tank/" + claim, Owner: volume.Owner{Namespace: namespace, Claim: claim}, Rates: r, Totals: &kstat.IO{}}
}

func TestTopSelectsAndSorts(t *testing.T) {
	for o, want := range map[topOptions]string{
		{}:                   "c d b a",
		{sort: " IOPS"}:      "b d c a",
		{sort: "read"}:       "c b a d",
		{sort: "Write"}:      "d c a b",
		{sort: "claim"}:      "a b c d",
		{namespace: "Shop "}: "c d b",
	} {
		if o.interval = time.Second; o.validate() != nil {
			t.Fatalf("%+v is refused", o)
		}
		var got []string
		for _, v := range o.selectVolumes([]report.VolumeUsage{
			measured("shop", "d", report.Rates{Writes: 2, WrittenBytes: 50}), measured("shop", "b", report.Rates{Reads: 9, ReadBytes: 9}),
			measured("shop", "c", report.Rates{Reads: 1, ReadBytes: 40, WrittenBytes: 40}), measured("blog", "a", report.Rates{}), {ID: "tank/locked"},
		}) {
			got = append(got, v.Owner.Claim)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%+v: got %q, want %q", o, got, want)
		}
	}
}

func TestTopRefusesWrongFlags(t *testing.T) {
	for flags, want := range map[string]string{
		"--sort size": "one of bytes, claim", "--interval 0": "from 100ms to 1h", "--interval 7200": "is 2h0m0s", "--count -1": "0 for no limit", "--mode node": "on the storage host",
	} {
		if out, err := command(t, strings.Fields("top "+flags)...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", flags, err, out)
		}
	}
}

func TestTopMeasuresOnceOutsideATerminal(t *testing.T) {
	for format, want := range map[string]string{"": "tarn: ", "json": `"volumes": []`} {
		out, err := command(t, "top", "--interval", "0.1", "-o", format, "--pool", "p=absent/csi", "--address", "192.0.2.10", "--run-dir", t.TempDir()).CombinedOutput()
		if err == nil || strings.Count(string(out), want) != 1 || strings.Contains(string(out), "No volumes") ||
			!regexp.MustCompile("run `(zpool import absent|modprobe zfs)`").Match(out) {
			t.Errorf("%v: %s", err, out)
		}
	}
}

func TestTopEndsAfterItsCountOrAnInterrupt(t *testing.T) {
	suspended := errors.New("suspended")
	for count, want := range map[int64]int{0: 5, 1: 1, 3: 3} {
		shown := 0
		err := (&topOptions{count: count}).run(t.Context(), func(context.Context, time.Duration) (u report.Usage, err error) {
			switch shown {
			case 1:
				u.Err = suspended
			case 5:
				err = context.Canceled
			}
			return u, err
		}, func(report.Usage) error { shown++; return nil })
		if shown != want || errors.Is(err, suspended) != (want > 1) || errors.Is(err, context.Canceled) {
			t.Errorf("count %d: %d measurements, %v", count, shown, err)
		}
	}
}

func TestTopFailsOnlyWhileAPoolIsBeingListed(t *testing.T) {
	for count, want := range map[int64]error{1: meter.ErrListing, 2: nil} {
		next := meter.ErrListing
		err := (&topOptions{count: count}).run(t.Context(), func(context.Context, time.Duration) (u report.Usage, _ error) {
			u.Err, next = next, nil
			return u, nil
		}, func(report.Usage) error { return nil })
		if !errors.Is(err, want) {
			t.Errorf("after %d measurements, the error is %v, want %v", count, err, want)
		}
	}
}

func TestTopTableAndJSON(t *testing.T) {
	u := report.Usage{Time: time.Unix(0, 0).UTC(), Seconds: 2, Volumes: []report.VolumeUsage{
		measured("shop", "data", report.Rates{Reads: 1200.4, Writes: 0.02, ReadBytes: 150 << 20, WrittenBytes: 512}), {ID: "tank/adopted", Rates: report.Rates{Reads: 2}},
	}}
	const want = `CLAIM      READS/S  WRITES/S   READ/S  WRITTEN/S  VOLUME
shop/data     1200       0.1    150Mi        512  tank/data
-              2.0         0        0          0  tank/adopted
TOTAL         1202       0.1    150Mi        512  2 volumes
`
	var out strings.Builder
	if err := printTop(&out, u, pageColumns, 2); err != nil || out.String() != want {
		t.Errorf("%v:\n%s", err, &out)
	}
	u.Volumes = u.Volumes[:1]
	const wantJSON = `{"time":"1970-01-01T00:00:00Z","seconds":2,"volumes":[{"owner":{"claim":"data","namespace":"shop"},"id":"tank/data","uuid":"","protocol":"",` +
		`"usedBytes":0,"snapshotBytes":0,"readsPerSecond":1200.4,"writesPerSecond":0.02,"readBytesPerSecond":157286400,"writtenBytesPerSecond":512}]}`
	if raw, err := json.Marshal(u); err != nil || string(raw) != wantJSON {
		t.Errorf("%v: %s", err, raw)
	}
}

func TestTopFitsLongNames(t *testing.T) {
	const id = "tank/pvc-3f2b8c1e-4c1e-4f0a-9c1b-7d5c2a10b3aa"
	for length, parts := range map[int][]string{20: {id}, 45: {strings.Repeat("x", 45), "tank/pvc-3f2b"}, 250: {"shop/xxx", "xxx-17 "}} {
		v := measured("shop", strings.Repeat("x", length)+"-17", report.Rates{Reads: 9e6, Writes: 9e6, ReadBytes: 1023 << 30, WrittenBytes: 1023 << 30})
		v.ID = id
		var out strings.Builder
		if err := printTop(&out, report.Usage{Volumes: []report.VolumeUsage{v}}, pageColumns, 1); err != nil {
			t.Fatal(err)
		}
		row := strings.Split(out.String(), "\n")[1]
		for _, part := range parts {
			if len(row) > 120 || !strings.Contains(row, part) {
				t.Errorf("%q has %d columns, or lacks %q", row, len(row), part)
			}
		}
	}
}

func TestTopFillsOneScreen(t *testing.T) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	fd := int(master.Fd())
	n, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	if err := errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0), unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: 80, Row: 10})); err != nil {
		t.Fatal(err)
	}
	terminal, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	u := report.Usage{Err: errors.New("pool b is \x1b[2J" + strings.Repeat("!", 100))}
	for i := range 2000 {
		u.Volumes = append(u.Volumes, measured("shop\x1b[2J\n", fmt.Sprint(strings.Repeat("x", 60), i), report.Rates{Reads: 1}))
	}
	drawn := make(chan error, 1)
	go func() { drawn <- errors.Join(topScreen{terminal}.draw(u), terminal.Close()) }()
	raw, err := io.ReadAll(master)
	if drawErr := <-drawn; drawErr != nil || !errors.Is(err, unix.EIO) { // EIO is the end of a terminal's output
		t.Fatal(drawErr, err)
	}
	text, starts := strings.CutPrefix(string(raw), cursorHome)
	text, ends := strings.CutSuffix(text, eraseLine+"\r\n"+eraseScreen)
	lines := strings.Split(text, eraseLine+"\r\n")
	if !starts || !ends || len(lines) != 9 || !strings.HasPrefix(lines[1], "pool b is") || strings.Join(strings.Fields(lines[8]), " ") != "TOTAL 2000 0 0 0 2000 volumes" {
		t.Fatalf("got %q", raw)
	}
	for _, line := range lines {
		if len(line) >= 80 || strings.ContainsAny(line, "\x1b\n") {
			t.Errorf("a line is %q", line)
		}
	}
}
