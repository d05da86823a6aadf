package class

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// ParamKeepDeleted is the only mutable parameter that is part of the stored request.
const ParamKeepDeleted = "keepDeleted"

// unclearDuration matches values such as 7 and 1M. The user probably means days and months, but
// input.Duration would read seconds and minutes.
var unclearDuration = regexp.MustCompile(`^[\d.]*[1-9][\d.]*$|M$`)

func (p *Params) setKeepDeleted(value string) error {
	if on, isBool := input.Bool(value); isBool && !on {
		value = "0"
	}
	d, ok := input.Duration(value)
	if !ok || d < 0 || d > volume.MaxKeepDeleted || unclearDuration.MatchString(strings.TrimSpace(value)) {
		return InvalidParam(ParamKeepDeleted, value, "0, or a duration with a unit such as 30m, 12h or 7d, of at most 3650d")
	}
	p.KeepDeleted, p.SkipsTrash = d, d == 0
	return nil
}

// HasKeepDeleted reports whether someone has chosen the time in the trash.
func (p Params) HasKeepDeleted() bool { return p.KeepDeleted > 0 || p.SkipsTrash }

// WithKeepDeletedOf returns p with the keepDeleted of the given parameters, if they have one. It refuses a zero for a
// volume with rebind.
func (p Params) WithKeepDeletedOf(parameters map[string]string, policy Policy) (Params, error) {
	for typed, value := range parameters {
		if input.Key(typed, baseParameters) != ParamKeepDeleted {
			continue
		}
		if err := p.setKeepDeleted(value); err != nil {
			return p, err
		}
		if policy.Rebind && p.SkipsTrash {
			return p, fault.New(fault.Invalid, "parameter rebind needs the trash, but keepDeleted is 0: remove one of them")
		}
	}
	return p, nil
}

// TimeInTrash returns how long the trash keeps a volume, given the host's default.
func (p Params) TimeInTrash(hasRebind bool, byDefault time.Duration) time.Duration {
	switch {
	case p.Ephemeral:
		return 0
	case p.KeepDeleted > 0:
		return p.KeepDeleted
	case hasRebind:
		return max(byDefault, volume.DefaultKeepDeleted)
	case p.SkipsTrash:
		return 0
	}
	return byDefault
}

// FormatKeepDeleted returns a value of the parameter, in days where possible.
func FormatKeepDeleted(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "0"
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	}
	return d.String()
}
