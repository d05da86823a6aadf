package catalog

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

var noon = time.Date(2030, 2, 10, 12, 0, 0, 0, time.FixedZone("", 2*3600))

// spans has the first second of each text in UTC, and the distance to its last. An invalid text has neither.
var spans = map[string]string{
	"2030-01-31":                "01-30 22:00:00 23h59m59s",
	" 2030-01-31 14:00 ":        "01-31 12:00:00 59s",
	"2030-01-31 14:00 utc":      "01-31 14:00:00 59s",
	"2030-01-31T14:00:05-05:00": "01-31 19:00:05 0s",
	"2030-01-31 14:00:05 +0100": "01-31 13:00:05 0s",
	"3d":                        "02-07 10:00:00 0s",
	"1 Week ago":                "02-03 10:00:00 0s",
	"1h30m":                     "02-10 08:30:00 0s",
	"90min":                     "02-10 08:30:00 0s",

	"6m": "", "6M": "", "6m15d": "", "1y": "", "2030": "", "20300131": "", "0d": "", "-3d": "", "0001-01-01T00:00Z": "", "2030-02-30": "", "ago": "",
}

func TestParseTime(t *testing.T) {
	for text, want := range spans {
		first, last, err := ParseTime(text, noon)
		got := fmt.Sprint(first.UTC().Format("01-02 15:04:05 "), last.Sub(first))
		if errors.Is(err, fault.Invalid) {
			got = ""
		}
		if got != want {
			t.Errorf("%q gives %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestOnlyALocalTimeNeedsAKnownZone(t *testing.T) {
	for zone, isKnown := range map[string]bool{"": true, "UTC": true, "UTC0": true, ":/etc/localtime": true, "Europe/Berln": false, "CET-1CEST": false, "UTC+2": false} {
		t.Setenv("TZ", zone)
		for text, isLocal := range map[string]bool{"2030-01-31": true, "2030-01-31 14:00": true, "2030-01-31T14:00+01:00": false, "2030-01-31 14:00 UTC": false, "3d": false, "": false} {
			if _, _, err := ParseTime(text, noon.UTC()); errors.Is(err, fault.Invalid) != (isLocal && !isKnown) {
				t.Errorf("%q with TZ=%s: got %v", text, zone, err)
			}
		}
	}
}

// A zero time selects all backups, so only an empty text may give it.
func FuzzParseTime(f *testing.F) {
	f.Add("")
	for text := range spans {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		first, last, err := ParseTime(text, noon)
		if err == nil && (first.IsZero() != (strings.TrimSpace(text) == "") || last.Before(first) || last.Sub(first) >= 24*time.Hour) {
			t.Fatalf("%q gives %v to %v", text, first, last)
		}
	})
}
