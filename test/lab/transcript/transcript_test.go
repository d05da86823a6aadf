package transcript_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/transcript"
)

const (
	uuid, otherUUID = "3f2b8c1e-4c1e-4f0a-9c1b-7d5c2a10b3aa", "9e3779b1-07d2-4b6e-8a41-52c0f1d7e914"
	shown           = "HOST       STATE  FREE    AGE\nstorage-1  up     30.5Gi  41m\n\n" +
		"tank/pvc-" + uuid + " on 192.0.2.10 has backup c41d08aa of 2030-01-31T09:00:04Z, faults: 0.\n"
)

func TestCompareToleratesOnlyIDsTimesAndSizes(t *testing.T) {
	for _, change := range []struct {
		from, to string
		isSame   bool
	}{
		{uuid, otherUUID, true},
		{"c41d08aa", "07fe5b12", true},
		{"2030-01-31T09:00:04Z", "2027-12-01T23:59:59+01:00", true},
		{uuid, "9e3779b1-07d2-4b...", true},
		{"30.5Gi", "0", true},
		{"41m", "2m3s", true},
		{"30.5Gi  ", "96Ki      ", true},

		{"up", "down", false},
		{"storage-1", "storage-2", false},
		{"192.0.2.10", "192.0.2.11", false},
		{"faults: 0", "faults: 1", false},
		{"tank/", "vault/", false},
		{"41m", "never", false},
		{"41m", "41Mi", false},
		{"c41d08aa", "", false},
		{"STATE  FREE", "FREE  STATE", false},
		{"\n\n", "\n", false},
		{"0.\n", "0.\nwarning\n", false},
		{shown, "", false},
	} {
		err := new(transcript.Comparer).Compare(shown, strings.Replace(shown, change.from, change.to, 1))
		if (err == nil) != change.isSame {
			t.Errorf("%q in place of %q: %v", change.to, change.from, err)
		}
	}
}

func TestAdaptUsesTheNamesOfThisRun(t *testing.T) {
	var c transcript.Comparer
	if err := c.Compare(shown, strings.NewReplacer(uuid, otherUUID, "2030", "2031", "41m", "5s").Replace(shown)); err != nil {
		t.Fatal(err)
	}
	got := c.Adapt("clone pvc-" + uuid + " tarn-auto.2030-01-31T09:00:04Z --timeout 41m")
	if want := "clone pvc-" + otherUUID + " tarn-auto.2031-01-31T09:00:04Z --timeout 41m"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
