package main

import (
	"errors"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
)

func TestFilesRefusesBadArguments(t *testing.T) {
	remoteConsole = &podexec.Console{Out: &podexec.Terminal{}}
	defer func() { remoteConsole = nil }()
	for line, want := range map[string]string{
		"list v --snapshot=": "is empty", "list v --snapshot s --at 2d": "cannot combine", "list v ../a": "volume's root", "get v a": "terminal",
	} {
		c := filesCommand()
		c.SetArgs(append(strings.Fields(line), "--config", t.TempDir()+"/missing"))
		c.SetOut(io.Discard)
		c.SetErr(io.Discard)
		if err := c.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestFileListJoinsItsPieces(t *testing.T) {
	entry := browse.Entry{Path: "a\n---\nb", Type: browse.TypeFile, Mode: "0644", SizeBytes: 200_000}
	for _, format := range []string{"", formatJSON, formatYAML} {
		for _, piece := range [][]browse.Entry{nil, {entry, entry}} {
			var out strings.Builder
			list := fileList{w: &out, format: format}
			err := errors.Join(list.add(piece), list.add(piece), list.end())
			rows := make([]any, strings.Count(out.String(), "\n")-1)
			if format != "" {
				err = errors.Join(err, yaml.Unmarshal([]byte(out.String()), &rows))
			}
			if err != nil || len(rows) != 2*len(piece) {
				t.Errorf("%v:\n%s", err, &out)
			}
		}
	}
}
