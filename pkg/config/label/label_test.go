package label

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

var malformed = []string{"", " ", ",", "a,,b", "=b", "a=", "a=b=c", "!a=b", "!", "a b", "*,a", "a: b", "a in (b)", "a=\x00", strings.Repeat("a", 64), strings.Repeat("a,", 513)}

func TestMalformedSelectorsAreRefused(t *testing.T) {
	for _, text := range malformed {
		if s, err := Parse(text); !errors.Is(err, fault.Invalid) {
			t.Errorf("%q gives %v, %v", text, s, err)
		}
	}
}

func TestASelectorMatchesIfAllItsTermsHold(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	pick := func(words ...string) string { return words[random.IntN(len(words))] }
	for range 5000 {
		labels := map[string]string{pick("a", "b.c/d"): pick("1", "X"), pick("a", "e"): pick("1", "x")}
		terms, want := make([]string, 1+random.IntN(3)), true
		for i := range terms {
			key, value, form := pick("a", "b.c/d", "e"), pick("1", "x"), pick("K = V", "K == V", "K != V", "K", "! K")
			terms[i] = strings.NewReplacer("K", key, "V", value, " ", pick("", " ", "\t")).Replace(" " + form + " ")
			has := labels[key]
			want = want && map[string]bool{"K = V": has == value, "K == V": has == value, "K != V": has != value, "K": has != "", "! K": has == ""}[form]
		}
		text := strings.Join(terms, ",") + pick("", ",", "\r\n")
		if s, err := Parse(text); err != nil || s.Matches(labels) != want {
			t.Fatalf("%q gives %v, %v for %v, want a match: %v", text, s, err, labels, want)
		}
	}
}

// A selector keeps every word of its text, so a typing error cannot select more pools.
func FuzzParse(f *testing.F) {
	for _, text := range append([]string{" * ", "a=b, c!=d,e,!f,"}, malformed...) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err != nil || strings.TrimSpace(text) == "*" {
			return
		}
		var words []string
		for _, term := range s {
			words = append(words, strings.Fields(term.key+" "+term.value)...)
		}
		if len(s) == 0 || !slices.Equal(words, strings.Fields(strings.NewReplacer(",", " ", "=", " ", "!", " ").Replace(text))) {
			t.Errorf("%q gives %v", text, s)
		}
	})
}
