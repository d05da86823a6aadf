package check

import (
	"strings"
	"testing"
)

func TestPrintEscapesControlCharacters(t *testing.T) {
	const text = "a\x1b[2J\r\nOK"
	var out strings.Builder
	err := Print(&out, []Finding{{Status: Fail, Name: text, Found: text, Advice: text}})
	if got := out.String(); err != nil || strings.ContainsAny(got, "\x1b\r") || strings.Count(got, "\n") != 1 {
		t.Errorf("got %q, %v", got, err)
	}
}
