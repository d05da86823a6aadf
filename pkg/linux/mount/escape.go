package mount

import (
	"fmt"
	"strconv"
	"strings"
)

// Escape replaces each byte for which isSpecial is true with a backslash and three
// octal digits. The kernel and nfs-utils write paths in this form.
func Escape(s string, isSpecial func(c byte) bool) string {
	var b strings.Builder
	for _, c := range []byte(s) {
		if isSpecial(c) {
			fmt.Fprintf(&b, "\\%03o", c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}

// Unescape reverses Escape. It leaves invalid escape sequences unchanged.
func Unescape(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+3 < len(s) {
			if n, err := strconv.ParseUint(s[i+1:i+4], 8, 8); err == nil {
				b.WriteByte(byte(n))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}
