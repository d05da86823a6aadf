package kubectl

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestFilterShowsAPromptAtOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var shown strings.Builder
		f := errorFilter{rest: &shown}
		for part := range slices.Chunk([]byte("no error: a\nerror: b\nEnter the code: "), rapid.IntRange(1, 40).Draw(t, "size")) {
			f.Write(part)
		}
		if shown.String() != "no error: a\nEnter the code: " || f.kept != "error: b\n" {
			t.Fatalf("shown %q, kept %q", &shown, f.kept)
		}
	})
}

func TestPlainMessageLacksThePrefixesOfGRPC(t *testing.T) {
	for text, want := range map[string]string{
		"mount failed: rpc error: code = Unavailable desc = host a is down":            "mount failed: host a is down",
		"rpc error: code = Internal desc = rpc error: code = Unknown desc = über voll": "über voll",
		"attach: rpc error: code = Aborted desc =":                                     "attach: Aborted",
		"an rpc error: code 5": "an rpc error: code 5",
	} {
		if got := PlainMessage(text); got != want {
			t.Errorf("%q has become %q", text, got)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOf(rapid.StringMatching(`[a-z :]{1,9}`)).Draw(t, "parts")
		if got := PlainMessage(strings.Join(parts, "rpc error: code = NotFound desc = ")); got != strings.Join(parts, "") {
			t.Fatal(got)
		}
	})
}

func FuzzPlainMessage(f *testing.F) {
	f.Add("a: rpc error: code = Unavailable desc = b")
	f.Fuzz(func(t *testing.T, text string) {
		got := PlainMessage(text)
		if rpcPrefix.MatchString(got) || !strings.Contains(text, "rpc error") && got != text {
			t.Errorf("%q has become %q", text, got)
		}
	})
}
