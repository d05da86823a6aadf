// Package input parses user-supplied values such as sizes and durations. It accepts every
// unambiguous spelling and ignores surrounding white space. Callers are responsible for
// saying which setting was invalid.
package input

import (
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// These texts complete the sentence "it must be ..." in error messages.
const (
	WantBool     = "true or false"
	WantInt      = "a whole number such as 100"
	WantSize     = "a number of bytes such as 1073741824, 512Mi or 1.5Gi"
	WantDuration = "a duration such as 30s, 2m or 1h30m"
	WantMode     = "an octal mode such as 0775"
)

// Word trims white space from s and converts s to lower case.
func Word(s string) string { return strings.ToLower(strings.TrimSpace(s)) }

// List splits a text at commas and white space.
func List(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}

// Bool parses a boolean. It accepts spellings such as true, yes, on and 1, and their
// opposites.
func Bool(s string) (value, ok bool) {
	switch Word(s) {
	case "true", "t", "yes", "y", "on", "1":
		return true, true
	case "false", "f", "no", "n", "off", "0":
		return false, true
	}
	return false, false
}

// Int parses a decimal number. A leading zero does not make it octal.
func Int(s string) (int64, bool) {
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
	return n, err == nil
}

// Mode parses octal permissions: 755, 0755 or 0o755.
func Mode(s string) (uint32, bool) {
	n, err := strconv.ParseUint(strings.TrimPrefix(Word(s), "0o"), 8, 12)
	return uint32(n), err == nil
}

const decimal = `(?:\d{1,30}(?:\.\d{0,30})?|\.\d{1,30})`

var sizePattern = regexp.MustCompile(`^\+?(` + decimal + `(?:[eE]\+?\d{1,2})?) *(?:([kmgtpKMGTP])([iI]?))?([bB]?)$`)

// Size parses a size with Kubernetes units and rounds it up to a whole byte. Gi and GiB are
// powers of 1024, while G and GB are powers of 1000. Size rejects the lower-case units m, g,
// t and p, because their meaning differs between tools.
func Size(s string) (int64, bool) { return size(s, false) }

// BlockSize parses a size and returns it in bytes. As in ZFS, all units are powers of 1024.
func BlockSize(s string) (int64, bool) { return size(s, true) }

func size(s string, block bool) (int64, bool) {
	m := sizePattern.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return 0, false
	}
	n, ok := new(big.Rat).SetString(m[1])
	prefix, binary, suffix := m[2], block || m[3] != "", m[4]
	if !ok || !binary && suffix == "" && strings.ContainsAny(prefix, "mgtp") {
		return 0, false
	}
	base := big.NewRat(1000, 1)
	if binary {
		base = big.NewRat(1024, 1)
	}
	for range strings.IndexAny("kmgtp", Word(prefix)) + 1 {
		n.Mul(n, base)
	}
	bytes := new(big.Int).Quo(n.Num(), n.Denom())
	if !n.IsInt() {
		if block || prefix == "" {
			return 0, false
		}
		bytes.Add(bytes, big.NewInt(1))
	}
	return bytes.Int64(), bytes.IsInt64()
}

const week = 7 * 24 * time.Hour

var (
	secondsPattern = regexp.MustCompile(`^` + decimal + `$`)
	durationPart   = regexp.MustCompile(`^(` + decimal + `) *([a-z]+) *`)
	durationUnits  = map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "ms": time.Millisecond,
		"s": time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
		"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
		"d": 24 * time.Hour, "day": 24 * time.Hour, "days": 24 * time.Hour,
		"w": week, "wk": week, "wks": week, "week": week, "weeks": week,
	}
)

// Duration parses a duration such as 90s, 1h30m, "2 minutes", 1d or 1w. The default unit is
// seconds. Months and years are rejected, because their length varies.
func Duration(s string) (time.Duration, bool) {
	s = Word(s)
	if secondsPattern.MatchString(s) {
		s += "s"
	}
	if d, err := time.ParseDuration(s); err == nil || s == "" {
		return d, err == nil
	}
	sum := new(big.Rat)
	for s != "" {
		m := durationPart.FindStringSubmatch(s)
		if m == nil {
			return 0, false
		}
		n, ok := new(big.Rat).SetString(m[1])
		unit, known := durationUnits[m[2]]
		if !ok || !known {
			return 0, false
		}
		sum.Add(sum, n.Mul(n, big.NewRat(int64(unit), 1)))
		s = s[len(m[0]):]
	}
	return time.Duration(sum.Num().Int64()), sum.IsInt() && sum.Num().IsInt64()
}
