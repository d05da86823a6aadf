package run

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

const masked = "[masked]"

// minBareValue is the length from which the value of an option is also masked without its name,
// because a tool might print only the value. Masking a shorter one, such as "2", would garble
// addresses and paths.
const minBareValue = 4

// replacements maps each secret text of the command to the text that hides it.
func (c Cmd) replacements() map[string]string {
	all := map[string]string{}
	for _, option := range c.SecretOptions {
		name, value, _ := strings.Cut(option, "=")
		if value != "" {
			all[option] = name + "=" + masked
		}
		if len(value) >= minBareValue {
			all[value] = masked
		}
	}
	for _, secret := range c.Secrets {
		all[secret] = masked
	}
	delete(all, "")
	return all
}

// mask hides the command's secrets in s. It replaces longer secrets first, because one secret can
// contain another.
func (c Cmd) mask(s string) string {
	all := c.replacements()
	for _, secret := range slices.SortedFunc(maps.Keys(all), func(a, b string) int { return len(b) - len(a) }) {
		s = strings.ReplaceAll(s, secret, all[secret])
	}
	return s
}

// trimPartialSecret handles output that was truncated in the middle of a secret. It removes
// the rest of that secret from the start of s, because the mask method only recognizes
// complete secrets.
func (c Cmd) trimPartialSecret(s string) string {
	rest := 0
	for secret := range c.replacements() {
		for i := 1; i < len(secret); i++ {
			if strings.HasPrefix(s, secret[i:]) {
				rest = max(rest, len(secret)-i)
				break
			}
		}
	}
	return s[rest:]
}

// tail is a writer that stores only the most recent bytes, up to a limit.
type tail struct {
	limit int
	buf   []byte
	cut   bool
}

func (t *tail) Write(p []byte) (int, error) {
	t.buf = append(t.buf, p...)
	if over := len(t.buf) - t.limit; over > 0 {
		t.buf = append(t.buf[:0], t.buf[over:]...)
		t.cut = true
	}
	return len(p), nil
}

// secretFlag matches a secret that the caller has not passed. drbdadm reads one from its configuration, and
// prints it with the command line of a failed drbdsetup.
var secretFlag = regexp.MustCompile(`(--[a-z-]*secret=)[^\s']+`)

// stderrSummary returns the end of the child's stderr, trimmed and with secrets masked.
func (c Cmd) stderrSummary(t *tail) string {
	s := string(t.buf)
	if t.cut {
		s = c.trimPartialSecret(s)
	}
	return secretFlag.ReplaceAllString(c.mask(strings.TrimSpace(s)), "${1}"+masked)
}
