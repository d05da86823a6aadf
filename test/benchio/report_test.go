package main

import (
	"path/filepath"
	"strings"
	"testing"
)

func rounds(instructions ...int64) figure { return figure{Instructions: instructions} }

func TestTableShowsTheCheapestRoundsRelativeToTarn(t *testing.T) {
	got := results{
		"iscsi/tarn/read":   rounds(400),
		"nvme/tarn/read":    rounds(900, 200, 300),
		"nvme/control/read": rounds(900, 400, 220, 210),
		"nvme/large/read":   rounds(50),
	}.format()
	if want := "| nvme read | 0.50 | 1.05 | - | - | 0.25 |\n"; !strings.Contains(got, want) {
		t.Errorf("want the row %q in\n%s", want, got)
	}
}

func TestIdenticalVolumesMustAgree(t *testing.T) {
	for instructions, want := range map[int64]bool{90: false, 91: true, 109: true, 111: false} {
		err := results{"nfs/tarn/sync": rounds(100), "nfs/control/sync": rounds(instructions)}.checkControls()
		if (err == nil) != want {
			t.Errorf("%d against 100: got %v", instructions, err)
		}
	}
}

func TestRunResumesWithTheMissingFigures(t *testing.T) {
	file := filepath.Join(t.TempDir(), "build", "results.json")
	if err := (results{"nfs/tarn/read": rounds(1)}).save(file); err != nil {
		t.Fatal(err)
	}
	for _, repeat := range []bool{false, true} {
		b, err := newBench(options{only: "read|sync", rounds: 1, volumes: 1, output: file, repeat: repeat})
		if err != nil {
			t.Fatal(err)
		}
		for row, want := range map[string]bool{"read": repeat, "sync": true, "write": false} {
			if got := b.needs("nfs", tarn, row); got != want {
				t.Errorf("repeat is %v: %s is needed: %v", repeat, row, got)
			}
		}
	}
}

func TestLocalAccessHasLimits(t *testing.T) {
	for _, c := range []struct {
		own, baseline string
		most          int64
	}{
		{"dataset/tarn/unpack", "dataset/hand/unpack", 105},
		{"zvol/tarn/scatter", "zvol/hand/scatter", 105},
		{"dataset/staging/stage-blank", "nfs/staging/stage-blank", 33},
	} {
		for _, instructions := range []int64{c.most, c.most + 1} {
			if err := (results{c.own: rounds(instructions), c.baseline: rounds(100)}).checkLocal(); (err == nil) != (instructions == c.most) {
				t.Errorf("%s with %d against 100: got %v", c.own, instructions, err)
			}
		}
	}
}
