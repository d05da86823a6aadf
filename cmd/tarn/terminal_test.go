package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/protect/browse"
)

func TestEveryCommandEscapesItsOutput(t *testing.T) {
	for _, c := range rootCommand().Commands() {
		for _, w := range []io.Writer{c.OutOrStdout(), c.ErrOrStderr()} {
			if _, ok := w.(escapingWriter); !ok {
				t.Errorf("%s writes to a %T", c.Name(), w)
			}
		}
	}
}

func TestEscapedJSONKeepsItsMeaning(t *testing.T) {
	const controls = "\x1b\r\x7f\u009b\u202e\U000e0001"
	const text = "größe\\" + controls
	var out bytes.Buffer
	if err := printJSON(escapingWriter{&out}, text); err != nil || strings.ContainsAny(out.String(), controls) {
		t.Fatalf("got %q, %v", out.String(), err)
	}
	var got string
	if err := json.Unmarshal(out.Bytes(), &got); err != nil || got != text {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestEscapedYAMLKeepsTheNamesOfFiles(t *testing.T) {
	names := []string{"a\u200bb", `a\u200bb`, "\u202efdp.exe", "\n a\n\n", "größe\U000e0001"}
	var out bytes.Buffer
	list := fileList{w: escapingWriter{&out}, format: formatYAML}
	for _, name := range names {
		if err := list.add([]browse.Entry{{Path: name}}); err != nil {
			t.Fatal(err)
		}
	}
	var got []struct{ Path string }
	if err := yaml.Unmarshal(out.Bytes(), &got); err != nil || len(got) != len(names) {
		t.Fatalf("%v:\n%s", err, &out)
	}
	for i, name := range names {
		if got[i].Path != name {
			t.Errorf("%q has become %q", name, got[i].Path)
		}
	}
}
