package retention

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const separators = ",; \t\r\n"

var (
	termPattern = regexp.MustCompile(`^(?:keep[-_]?)?([a-z]+)\s*[=:]\s*(\d{1,4})(?:[` + separators + `]+|$)`)
	// names and units have the order of Rule.counts.
	names = []string{"last", "hourly", "daily", "weekly", "monthly", "yearly"}
	units = []string{"last", "hours", "days", "weeks", "months", "years"}
)

func (r *Rule) counts() []*int {
	return []*int{&r.Last, &r.Hourly, &r.Daily, &r.Weekly, &r.Monthly, &r.Yearly}
}

// Parse reads a rule such as "hourly=24,daily=7", which needs at least one period. It also accepts
// spellings such as "Hours: 24; keep-daily=7".
func Parse(text string) (Rule, error) {
	var r Rule
	seen := map[int]bool{}
	for rest := strings.Trim(strings.ToLower(text), separators); rest != ""; {
		term := termPattern.FindStringSubmatch(rest)
		if term == nil {
			return Rule{}, errors.New("each term needs a period and a count of at most 9999")
		}
		i := max(slices.Index(names, term[1]), slices.Index(units, term[1]))
		if i < 0 {
			return Rule{}, fmt.Errorf("%.20q is not one of %s", term[1], strings.Join(names, ", "))
		}
		if seen[i] {
			return Rule{}, fmt.Errorf("%s is given twice", names[i])
		}
		*r.counts()[i], _ = strconv.Atoi(term[2]) // the pattern allows only four digits
		seen[i], rest = true, rest[len(term[0]):]
	}
	if r.Interval() == 0 {
		return Rule{}, fmt.Errorf("one of %s must be above 0", strings.Join(names[1:], ", "))
	}
	return r, nil
}

// String returns the canonical spelling, which is empty for the zero Rule.
func (r Rule) String() string {
	var terms []string
	for i, count := range r.counts() {
		if *count > 0 {
			terms = append(terms, names[i]+"="+strconv.Itoa(*count))
		}
	}
	return strings.Join(terms, ",")
}

// MarshalText returns the result of String.
func (r Rule) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText is like Parse, but reads an empty text as the zero Rule.
func (r *Rule) UnmarshalText(text []byte) (err error) {
	if *r = (Rule{}); len(text) > 0 {
		*r, err = Parse(string(text))
	}
	return err
}
