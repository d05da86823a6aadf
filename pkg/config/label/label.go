// Package label validates the labels of pools, and selects pools by them.
package label

import (
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxSelectorBytes limits the length of a selector.
const maxSelectorBytes = 1024

// Form describes a valid key or value in an error.
const Form = "1 to 63 letters, digits, '-', '_', '.' and '/', with a letter or digit at both ends"

var word = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9._/-]{0,61}[A-Za-z0-9])?$`)

// Valid reports whether s can be the key or the value of a label.
func Valid(s string) bool { return word.MatchString(s) }

// Selector matches the labels that satisfy all of its terms.
type Selector []term

type term struct {
	// value is empty if any value satisfies the term.
	key, value string
	isNegated  bool
}

// Parse reads terms of the forms KEY=VALUE, KEY!=VALUE, KEY and !KEY, separated by commas, as kubectl
// does. The selector "*" matches everything.
func Parse(text string) (Selector, error) {
	if len(text) > maxSelectorBytes {
		return nil, fault.New(fault.Invalid, "the selector is longer than %d bytes: use fewer labels", maxSelectorBytes)
	}
	if strings.TrimSpace(text) == "*" {
		return nil, nil
	}
	var s Selector
	for part := range strings.SplitSeq(strings.TrimSuffix(strings.TrimSpace(text), ","), ",") {
		t, ok := parseTerm(strings.TrimSpace(part))
		if !ok {
			return nil, fault.New(fault.Invalid, `%q is not a selector: write terms such as "media=ssd,rack!=b", or "*" for all pools`, volume.Printable(text))
		}
		s = append(s, t)
	}
	return s, nil
}

func parseTerm(text string) (term, bool) {
	for _, operator := range []string{"!=", "==", "="} {
		if key, value, found := strings.Cut(text, operator); found {
			t := term{strings.TrimSpace(key), strings.TrimSpace(value), operator == "!="}
			return t, Valid(t.key) && Valid(t.value)
		}
	}
	key, isNegated := strings.CutPrefix(text, "!")
	t := term{key: strings.TrimSpace(key), isNegated: isNegated}
	return t, Valid(t.key)
}

// Matches reports whether the labels satisfy the selector.
func (s Selector) Matches(labels map[string]string) bool {
	for _, t := range s {
		value, exists := labels[t.key]
		if holds := exists && (t.value == "" || t.value == value); holds == t.isNegated {
			return false
		}
	}
	return true
}
