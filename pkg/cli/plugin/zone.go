package plugin

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"time"
)

var (
	timeWithoutZone = regexp.MustCompile(`^\s*\d{4}-\d\d-\d\d[Tt\s\d:.,]*$`)
	meansUTC        = regexp.MustCompile(`(?i)^:?((UTC|GMT)([+-]?0+)?|/etc/localtime)?$`)
)

// checkZone refuses a time that the pod would read in another zone than the user means.
func (c *call) checkZone() error {
	const advice = "pass the time with its offset, such as 2030-01-31T14:00+01:00"
	switch zone := os.Getenv("TZ"); {
	case !timeWithoutZone.MatchString(cmp.Or(c.flag("at"), c.flag("before"))):
	case c.target.IsOld:
		return fmt.Errorf("pod %s runs Tarn 0.4.0 or earlier, which cannot use your time zone: %s", c.target.Pod.Name, advice)
	case time.Local.String() == "UTC" && !meansUTC.MatchString(zone): // Go's silent fallback
		return fmt.Errorf("the time zone TZ=%s is unknown: %s", zone, advice)
	}
	return nil
}
