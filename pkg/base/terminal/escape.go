// Package terminal makes the text of users and other programs safe to print. It prints nothing itself.
package terminal

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Escape makes text safe to print on a terminal. It replaces control characters with \uXXXX,
// except for tabs and newlines. JSON uses the same notation, so escaping a JSON document
// does not change its meaning.
func Escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r == '\n' || r == '\t' || unicode.IsGraphic(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}

var blanks = strings.NewReplacer("\n", " ", "\t", " ")

// EscapeLine escapes text so that it can be printed on one line or in a table cell. It never
// truncates the text.
func EscapeLine(s string) string { return Escape(blanks.Replace(s)) }
