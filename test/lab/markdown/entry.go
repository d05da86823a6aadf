package markdown

import (
	"regexp"
	"strings"
)

const prompt = "$ "

// Entry is a command line of a shell block, and the output that the block shows for it.
type Entry struct {
	// Line is the number of the command's first line, starting at 1.
	Line int
	// Input has no prompt, and its continued lines are joined.
	Input  string
	Output string
}

// IsTranscript reports whether the block shows output. Its commands then start with "$ ".
func (b Block) IsTranscript() bool { return strings.Contains("\n"+b.Text, "\n"+prompt) }

// Unchain removes each && at the end of a line, and the indentation of the next line. A test that runs each line by
// itself, or with `bash -e`, then stops at the first failure, as the chain does.
func Unchain(text string) string { return chainLink.ReplaceAllString(text, "\n") }

var chainLink = regexp.MustCompile(` &&\n *`)

// Entries splits a shell block into its command lines. Only those of a transcript have output.
func (b Block) Entries() []Entry {
	var all []Entry
	isTranscript, isContinued := b.IsTranscript(), false
	for i, line := range strings.Split(strings.TrimSuffix(b.Text, "\n"), "\n") {
		if !isContinued {
			if isTranscript && len(all) > 0 && !strings.HasPrefix(line, prompt) {
				all[len(all)-1].Output += line + "\n"
				continue
			}
			all, line = append(all, Entry{Line: b.Line + i}), strings.TrimPrefix(line, prompt)
		}
		line, isContinued = strings.CutSuffix(line, "\\")
		all[len(all)-1].Input += line
	}
	return all
}
