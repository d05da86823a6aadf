package catalog

import (
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// age needs a unit. It cannot begin with m, which means months to restic and minutes to Go.
var age = regexp.MustCompile(`(?i)^[\d.]+\s*(min|[shdw])`)

// meansUTC matches the values of TZ for which UTC is right even without a zone file.
var meansUTC = regexp.MustCompile(`(?i)^:?((UTC|GMT)([+-]?0+)?|/etc/localtime)?$`)

// checkZone returns an error if Go has fallen back to UTC, which it does silently for a TZ that it cannot load.
func checkZone(zone *time.Location) error {
	if name := os.Getenv("TZ"); zone.String() == "UTC" && !meansUTC.MatchString(name) {
		return fault.New(fault.Invalid, "the time zone TZ=%s is unknown: set a name such as Europe/Berlin, or pass a time with its offset, such as 2030-01-31T14:00+01:00", volume.Printable(name))
	}
	return nil
}

// ParseTime returns the first and the last second of a date, a time, or an age such as 3d.
// A value without a zone has that of now, and is refused if the variable TZ is unknown. An empty value gives zero times.
func ParseTime(text string, now time.Time) (first, last time.Time, err error) {
	if text = strings.TrimSpace(text); text == "" {
		return first, last, nil
	}
	stamp := strings.Replace(strings.ToUpper(text), " ", "T", 1)
	stamp = strings.NewReplacer("UTC", "Z", " ", "").Replace(stamp)
	if t, err := time.ParseInLocation(time.DateOnly, stamp, now.Location()); err == nil && t.Unix() > 0 {
		return t, t.AddDate(0, 0, 1).Add(-time.Second), checkZone(now.Location())
	}
	for layout, length := range map[string]time.Duration{"2006-01-02T15:04": time.Minute, "2006-01-02T15:04:05": time.Second} {
		for _, zone := range []string{"", "Z07:00", "Z0700"} {
			if t, err := time.ParseInLocation(layout+zone, stamp, now.Location()); err == nil && t.Unix() > 0 {
				if zone == "" {
					err = checkZone(now.Location())
				}
				return t, t.Add(length - time.Second), err
			}
		}
	}
	duration := strings.TrimSpace(strings.TrimSuffix(text, "ago"))
	if d, ok := input.Duration(duration); ok && d > 0 && age.MatchString(duration) {
		return now.Add(-d), now.Add(-d), nil
	}
	return first, last, fault.New(fault.Invalid, "the time is %q; it must be like 2030-01-31, \"2030-01-31 14:00\", 2030-01-31T14:00:00Z or an age such as 3d or 90min", volume.Printable(text))
}
