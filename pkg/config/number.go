package config

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// readNumber parses a numeric setting by the end of its name, such as "port" or "bytes". If YAML or the flag parser can
// read the text as a number, the caller sets isLiteral and passes that value. They drop a fraction, and read 0100 as octal.
//
// For an invalid text, want describes the valid ones. It is empty otherwise.
func readNumber(name, text string, literal int64, isLiteral bool) (n int64, want string) {
	name = input.Word(name)
	parse, valid, isPort := input.Int, input.WantInt, strings.HasSuffix(name, "port")
	switch {
	case isPort:
		valid = "a port from 1 to 65535, such as 3260"
	case strings.HasSuffix(name, "bytes"), strings.HasSuffix(name, "size"):
		parse, valid = input.Size, input.WantSize
	}
	n, isValid := parse(text)
	if isLiteral {
		digits := strings.ReplaceAll(text, "_", "")
		exact, err := strconv.ParseFloat(digits, 64)
		n, isValid = literal, err != nil || exact == math.Trunc(exact)
		if decimal, isDecimal := input.Int(digits); isDecimal {
			n = decimal
		}
	}
	switch {
	case isPort && isLiteral && n != literal:
		// Nodes may be connected to either port.
		return 0, fmt.Sprintf("written without a leading zero: write %d, or %d to keep the port that version 0.6.0 has used", n, literal)
	case !isValid, isPort && (n < 0 || n > math.MaxUint16):
		return 0, valid
	}
	return n, ""
}
