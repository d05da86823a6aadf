// Package docs checks the documentation against the code.
package docs

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/ephemeral"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

const root = "../.."

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// table holds the first column of a Markdown table.
type table struct {
	header string
	// keys are the code spans below the header, sorted.
	keys []string
}

// tables returns the tables of a page.
func tables(t *testing.T, page string) (list []table) {
	t.Helper()
	for paragraph := range strings.SplitSeq(read(t, page), "\n\n") {
		if !strings.HasPrefix(paragraph, "|") {
			continue
		}
		var column []string
		for row := range strings.Lines(paragraph) {
			cell, _, _ := strings.Cut(strings.TrimPrefix(row, "|"), "|")
			column = append(column, strings.TrimSpace(cell))
		}
		keys := markdown.Parse(strings.Join(column[1:], "\n")).Spans
		slices.Sort(keys)
		list = append(list, table{column[0], keys})
	}
	return list
}

// wantTable fails unless a table of the page lists exactly the given keys.
func wantTable(t *testing.T, page string, keys []string) {
	t.Helper()
	keys = slices.Sorted(slices.Values(keys))
	all := tables(t, page)
	if !slices.ContainsFunc(all, func(tb table) bool { return slices.Equal(tb.keys, keys) }) {
		t.Errorf("%s has no table of\n%q\nits tables are\n%q", page, keys, all)
	}
}

func TestParametersAreListed(t *testing.T) {
	wantTable(t, "docs/storage-classes.md", append(class.KnownParameters(), class.ParamSelector))
}

func TestEphemeralAttributesAreListed(t *testing.T) {
	wantTable(t, "docs/storage-classes.md", ephemeral.KnownAttributes())
}

func TestMutableParametersAreListed(t *testing.T) {
	wantTable(t, "docs/storage-classes.md", class.MutableParameters(""))
}

func TestJSONFieldsOfCheckAreListed(t *testing.T) {
	var fields []string
	for f := range reflect.TypeFor[check.Finding]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		fields = append(fields, name)
	}
	wantTable(t, "docs/cli.md", fields)
}

func TestErrorCodesAreListed(t *testing.T) {
	text := read(t, troubleshooting)
	codes := []string{"INVALID_ARGUMENT", "NOT_FOUND", "ALREADY_EXISTS", "OUT_OF_RANGE", "RESOURCE_EXHAUSTED",
		"FAILED_PRECONDITION", "ABORTED", "UNAVAILABLE", "DEADLINE_EXCEEDED", "INTERNAL"}
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if !slices.ContainsFunc(codes, func(code string) bool { return !strings.Contains(paragraph, "| "+code+" |") }) {
			return
		}
	}
	t.Errorf("%s has no table of %q", troubleshooting, codes)
}

func TestExampleClaimIsValid(t *testing.T) {
	if err := object(read(t, "docs/examples/claim.yaml")); err != nil {
		t.Error(err)
	}
}

func TestPropertiesAreListed(t *testing.T) {
	var listed []string
	for _, tb := range tables(t, "docs/development/data-format.md") {
		if tb.header == "Property" {
			listed = tb.keys
		}
	}
	properties := regexp.MustCompile(`"(tarn:[a-z]+)(\.?)"`).FindAllStringSubmatch(sources(t, "pkg"), -1)
	for _, m := range properties {
		name := m[1]
		if m[2] != "" {
			name += ".<name>"
		}
		if !slices.Contains(listed, name) {
			t.Errorf("the data format lacks the property %s", name)
		}
	}
	if len(properties) < 10 {
		t.Errorf("only %d properties were found", len(properties))
	}
}
