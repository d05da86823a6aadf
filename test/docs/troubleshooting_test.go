package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const troubleshooting = "docs/troubleshooting.md"

// sources returns the text of the non-test Go files below a folder.
func sources(t *testing.T, folder string) string {
	t.Helper()
	var all strings.Builder
	err := filepath.WalkDir(filepath.Join(root, folder), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		raw, err := os.ReadFile(path)
		all.Write(raw)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all.String()
}

// others are messages of the sidecars, the kubelet, the kernel and its tools.
var others = []string{"No such file or directory", "Connection timed out", "driver name ... not found in the list of registered CSI drivers",
	"no available topology found", "Remounting filesystem read-only", "XFS ... Shutting down"}

// Each quote in a "Message" column must occur in the driver's source. A quote
// shows a variable part as three dots or as an example value.
func TestQuotedMessagesAreTheDrivers(t *testing.T) {
	text := strings.Split(sources(t, "pkg"), "\n")
	quoted := 0
	for _, tb := range tables(t, troubleshooting) {
		if !strings.HasPrefix(tb.header, "Message") {
			continue
		}
		for _, message := range tb.keys {
			if len(strings.Fields(message)) < 3 || slices.Contains(others, message) {
				continue
			}
			quoted++
			if !hasMessage(text, message) {
				t.Errorf("no message of the driver has %q", message)
			}
		}
	}
	if quoted < 20 {
		t.Errorf("only %d quoted messages were found", quoted)
	}
}

// hasMessage reports whether a source line contains the message. One word of the
// message may be an example value for a format verb.
func hasMessage(text []string, message string) bool {
	words := strings.Fields(message)
	for example := -1; example < len(words); example++ {
		var pattern strings.Builder
		longest := ""
		for i, word := range words {
			stem := strings.TrimRight(word, ":,")
			switch {
			case strings.Contains(word, "..."):
				pattern.WriteString(`.{1,60}?`)
			case i == example:
				pattern.WriteString(`\S*%[a-z]\S*` + word[len(stem):])
			default:
				pattern.WriteString(regexp.QuoteMeta(word))
				if len(word) > len(longest) {
					longest = word
				}
			}
			if i < len(words)-1 {
				pattern.WriteByte(' ')
			}
		}
		is := regexp.MustCompile(pattern.String())
		if slices.ContainsFunc(text, func(line string) bool { return strings.Contains(line, longest) && is.MatchString(line) }) {
			return true
		}
	}
	return false
}

func TestHasMessage(t *testing.T) {
	text := []string{`"file is locked by %s: unlock it first"`}
	for message, ours := range map[string]bool{
		"is locked by worker-1: unlock it first": true,
		"is locked by worker-1: close it first":  false,
		"file is ... unlock it":                  true,
		"disk is locked":                         false,
	} {
		if hasMessage(text, message) != ours {
			t.Errorf("%q: %t", message, !ours)
		}
	}
}
