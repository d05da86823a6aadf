package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// numberKind describes how a numeric setting is read.
type numberKind struct {
	parse    func(string) (int64, bool)
	want     string
	min, max int64
	// keepOctal is true if a leading zero means octal, as it did in earlier releases. Switching
	// to decimal would change existing settings: a different port would disconnect the nodes,
	// and a different size could prevent startup.
	keepOctal bool
}

// numberKindOf returns the parsing rules for a numeric setting. It chooses them by the
// suffix of the setting's name, such as "port" or "bytes".
func numberKindOf(name string) numberKind {
	switch name = input.Word(name); {
	case strings.HasSuffix(name, "port"):
		return numberKind{input.Int, "a port from 1 to 65535, such as 3260", 0, math.MaxUint16, true}
	case strings.HasSuffix(name, "bytes"), strings.HasSuffix(name, "size"):
		return numberKind{input.Size, input.WantSize, math.MinInt64, math.MaxInt64, true}
	}
	return numberKind{input.Int, input.WantInt, math.MinInt64, math.MaxInt64, false}
}

// read parses a number. If YAML or the flag parser can read the text as a number, the caller
// sets isLiteral and passes that value, truncated to an integer. Such a value can be
// misleading: 0100 is octal, for example. This causes only a warning, because earlier
// releases accepted it.
func (k numberKind) read(text string, literal int64, isLiteral bool) (n int64, warning string, ok bool) {
	if !isLiteral {
		n, ok = k.parse(text)
		return n, "", ok && n >= k.min && n <= k.max
	}
	n = literal
	digits := strings.ReplaceAll(text, "_", "")
	decimal, whole := input.Int(digits)
	switch exact, err := strconv.ParseFloat(digits, 64); {
	case whole && decimal != literal && k.keepOctal:
		warning = fmt.Sprintf("is %s, which is read as octal: write %d to keep this value, or %d if you meant decimal", text, literal, decimal)
	case whole && decimal != literal:
		n = decimal
		warning = fmt.Sprintf("is %s, which is read as %d (earlier versions read %d): write %d", text, decimal, literal, decimal)
	case err == nil && exact != math.Trunc(exact):
		warning = fmt.Sprintf("is %s, and its fraction is ignored: write %d", text, literal)
	}
	return n, warning, n >= k.min && n <= k.max
}
