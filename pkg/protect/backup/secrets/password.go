package secrets

import (
	"crypto/rand"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/lazy"
)

const (
	passwordVariable        = "RESTIC_PASSWORD"
	passwordFileVariable    = "RESTIC_PASSWORD_FILE"
	passwordCommandVariable = "RESTIC_PASSWORD_COMMAND"
)

// NewPassword returns a password of 150 random bits, which needs no quotes in a file, a Secret, a shell or YAML.
func NewPassword() string {
	// The alphabet has 32 characters, and omits 0, 1, l and o, which are easy to confuse on paper.
	const alphabet, groups, groupLength = "23456789abcdefghijkmnpqrstuvwxyz", 6, 5
	list := make([]string, groups)
	for i := range list {
		group := make([]byte, groupLength)
		rand.Read(group)
		for j, b := range group {
			group[j] = alphabet[int(b)%len(alphabet)]
		}
		list[i] = string(group)
	}
	return strings.Join(list, "-")
}

// doubts lists the patterns that suggest a mistake in a password. Those with isSyntax, such as a "#", do not apply to
// a value that a file has in quotes, because the quotes show that the characters are intended.
var doubts = []struct {
	pattern  func() *regexp.Regexp
	isSyntax bool
	cause    string
}{
	{lazy.Regexp(`(?i)^(replace-with-|<.*>$|(restic_)?password$|change-?me$)`), false, "is a placeholder"},
	{lazy.Regexp(`[\r\n]`), false, "has several lines"},
	{lazy.Regexp(`[\p{Cc}\p{Cf}\x{34f}\x{115f}\x{1160}\x{2800}\x{3164}\x{fe00}-\x{fe0f}\x{ffa0}]|[^\P{Z} ]`), false, "contains an invisible character or an unusual space"},
	{lazy.Regexp(`^ | $`), false, "begins or ends with a space"},
	{lazy.Regexp(`[\p{Pi}\p{Pf}‚„′″…−]|[^\P{Pd}-]`), false, "contains a typographic quote, dash or ellipsis"},
	{lazy.Regexp(`[\x{300}-\x{36f}\x{fffd}]`), false, "contains a separate accent or a damaged character, which a keyboard does not produce"},
	{lazy.Regexp(`RESTIC_PASSWORD\s*[=:]`), false, "contains the name of its variable"},
	{lazy.Regexp(`\$\{.*\}|\$\(.*\)|\{\{.*\}\}|^\$([A-Z][A-Z\d]*|\w*_\w*)$`), false, "contains a variable, a command or a template that was not expanded"},
	{lazy.Regexp(`^(ENC[\[(]|[a-z][a-z\d+]*://|vault:.*#|arn:aws)`), false, "is a reference to a secret that was not resolved"},
	{lazy.Regexp(`(^|\s)#|\s(;|//)|;#`), true, "contains a comment"},
	{lazy.Regexp(`;$`), true, "ends with a semicolon"},
	{lazy.Regexp("^(\\$?['\"`])|['\"`]$"), true, "begins or ends with a quote"},
	{lazy.Regexp(`\\`), true, "contains a backslash, which a shell removes"},
}

// PasswordDoubt returns the cause for which restic's password may differ from the one that its user has written
// down, or "". The cause does not quote the password. In a container, call PasswordDoubt after the chroot.
func (v Values) PasswordDoubt() string {
	password, file := v.Env[passwordVariable], v.Env[passwordFileVariable]
	switch {
	case password != "" && file+v.Env[passwordCommandVariable] != "":
		return passwordVariable + " is ignored, because restic prefers " + passwordFileVariable + " and " + passwordCommandVariable
	case file != "":
		text, _, err := readFile(file)
		if err != nil {
			return passwordFileVariable + " names no readable file of text"
		}
		return doubt("the password in "+passwordFileVariable, strings.TrimSpace(text), true)
	}
	return doubt(passwordVariable, password, v.isPasswordQuoted)
}

func doubt(subject, password string, isExact bool) string {
	for _, d := range doubts {
		if !(d.isSyntax && isExact) && d.pattern().MatchString(password) {
			return subject + " " + d.cause
		}
	}
	return ""
}
