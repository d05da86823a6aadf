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
	zone := os.Getenv("TZ")
	isUnknown := time.Local.String() == "UTC" && !meansUTC.MatchString(zone) // Go's silent fallback
	if isUnknown && timeWithoutZone.MatchString(cmp.Or(c.flag("at"), c.flag("before"))) {
		return fmt.Errorf("the time zone TZ=%s is unknown: pass the time with its offset, such as 2030-01-31T14:00+01:00", zone)
	}
	return nil
}
