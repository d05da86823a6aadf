package secrets

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

var (
	namePattern   = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	exportPattern = regexp.MustCompile(`^export\s+`)
	quotedPattern = regexp.MustCompile(`^(?:'([^']*)'|"([^"$\\\x60]*)")(?:\s+#.*)?$`)
	// ambiguousPattern matches text that shells, systemd and kubectl read differently, and the
	// quotes that word processors add. A guess could encrypt backups with an unknown password.
	ambiguousPattern = regexp.MustCompile(`['"$\\\x60‘’“”„]|\s#|;$`)
	invisiblePattern = regexp.MustCompile(`[\p{Cf}\x{a0}]`)
	lineEnds         = strings.NewReplacer("\r\n", "\n", "\r", "\n")
)

func isText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) })
}

// parse reads NAME=VALUE lines. Its errors omit even the names, because a bare password can contain "=".
func parse(text string) (Values, error) {
	v := Values{Env: map[string]string{}}
	for i, line := range strings.Split(lineEnds.Replace(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		name, typed, found := strings.Cut(exportPattern.ReplaceAllString(line, ""), "=")
		if name = strings.TrimSpace(name); !found || !namePattern.MatchString(name) {
			return Values{}, fmt.Errorf("line %d is not NAME=VALUE: write lines such as RESTIC_PASSWORD=PASSWORD", i+1)
		}
		value := strings.TrimSpace(typed)
		if m := quotedPattern.FindStringSubmatch(value); m != nil {
			value, v.isPasswordQuoted = m[1]+m[2], v.isPasswordQuoted || name == passwordVariable
		} else if ambiguousPattern.MatchString(typed) {
			return Values{}, fmt.Errorf("the value in line %d has a comment or a special character: enclose the exact value in single quotes", i+1)
		}
		if invisiblePattern.MatchString(value) {
			return Values{}, fmt.Errorf("the value in line %d has a no-break space or an invisible character: type it again", i+1)
		}
		if earlier, isSet := v.Env[name]; isSet && earlier != value {
			return Values{}, fmt.Errorf("line %d gives a variable a second value: remove one of its lines", i+1)
		}
		v.Env[name] = value
	}
	return v, nil
}
