package yamlout

import (
	"reflect"
	"testing"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

var oddTexts = []string{
	"", "a", " ", "\n", "\t", "\r", `\`, `"`, "'", "#", ": ", "- ", ",", "---", "<<", "~", "no", "1", "2030-01-31", "größe", "😀",
	"\x00", "\x1b", "\x7f", "\u0085", "\u00a0", "\u00ad", "\u200b", "\u202e", "\u2028", "\ue000", "\ufeff", "\uffff", "\U000e0001", `\u200b`,
}

func checkRoundTrip(t rapid.TB, text string) {
	want := map[string]any{"list": []any{text, map[string]any{text: text}}}
	for _, format := range []func(any) ([]byte, error){LikeJSON, Manifest} {
		out, err := format(want)
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		var got map[string]any
		if err := yaml.Unmarshal([]byte(terminal.Escape(string(out))), &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q has become %q, %v:\n%s", text, got, err, out)
		}
	}
}

func TestEscapedYAMLKeepsEachString(t *testing.T) {
	for _, first := range oddTexts {
		for _, second := range oddTexts {
			checkRoundTrip(t, first+second)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		text := ""
		for _, part := range rapid.SliceOf(rapid.OneOf(rapid.SampledFrom(oddTexts), rapid.String())).Draw(t, "parts") {
			text += part
		}
		checkRoundTrip(t, text)
	})
}

func FuzzRoundTrip(f *testing.F) {
	f.Add("a\u200b\n b")
	f.Fuzz(func(t *testing.T, text string) {
		if utf8.ValidString(text) { // JSON has no form for other strings
			checkRoundTrip(t, text)
		}
	})
}

func TestOrdinaryValuesKeepTheUsualStyle(t *testing.T) {
	v := map[string]any{"empty": []any{}, "lines": "a\nb\n", "list": []any{"a,b", "no", "123", "a: b", "2030-01-31T09:00:04Z", 1 << 50, 0.5, true, nil}}
	want, err := yaml.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := LikeJSON(v); err != nil || string(got) != string(want) {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}
