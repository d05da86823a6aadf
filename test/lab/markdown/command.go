package markdown

import (
	"fmt"
	"slices"
	"strings"
)

// Command is one shell command, without quotes, redirections and variable assignments.
type Command struct {
	// Line is the number of the command's first line, starting at 1.
	Line int
	Argv []string
	// Writes is the file that its output goes to, or "".
	Writes string
	// Appends is true if the output is added to the end of that file.
	Appends bool
}

// Commands parses a shell block. It skips comments and output, and joins continued lines.
// Unsupported syntax, such as $(...), is an error.
func (b Block) Commands() ([]Command, error) {
	var all []Command
	for _, entry := range b.Entries() {
		list, err := split(entry.Input)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", entry.Line, err)
		}
		for _, words := range list {
			c := Command{Line: entry.Line}
			if c.Argv, c.Writes, err = redirect(words); err != nil {
				return nil, fmt.Errorf("line %d: %w", entry.Line, err)
			}
			c.Appends = slices.Contains(words, word{">>", true})
			all = append(all, c)
		}
	}
	return all, nil
}

// Split reads the commands of one line.
func Split(line string) ([][]string, error) {
	b := Block{Text: line, Line: 1}
	list, err := b.Commands()
	var all [][]string
	for _, c := range list {
		all = append(all, c.Argv)
	}
	return all, err
}

// word is a word, or an operator when it was not quoted.
type word struct {
	text     string
	operator bool
}

// split splits a line at pipes, && and ;.
func split(line string) ([][]word, error) {
	words, err := lex(line)
	if err != nil {
		return nil, err
	}
	var all [][]word
	var current []word
	for _, w := range words {
		if w.operator && !strings.ContainsAny(w.text, "<>") {
			if len(current) == 0 {
				return nil, fmt.Errorf("nothing is before %q", w.text)
			}
			all, current = append(all, current), nil
			continue
		}
		current = append(current, w)
	}
	if len(current) > 0 {
		all = append(all, current)
	}
	return all, nil
}

// lex cuts a line into words as a shell does.
func lex(line string) ([]word, error) {
	var words []word
	var text strings.Builder
	inWord, quote := false, rune(0)
	end := func() {
		if inWord {
			words = append(words, word{text: text.String()})
		}
		text.Reset()
		inWord = false
	}
	for i, r := range line {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			text.WriteRune(r)
		case r == '\'' || r == '"':
			quote, inWord = r, true
		case r == '#' && !inWord:
			end()
			return words, nil
		case r == ' ' || r == '\t':
			end()
		case r == '`', r == '$' && i+1 < len(line) && line[i+1] == '(':
			return nil, fmt.Errorf("a command within a command is not read: %s", line)
		case r == '[' || r == '?':
			return nil, fmt.Errorf("zsh looks for files where %q is not quoted: %s", r, line)
		case strings.ContainsRune("|&;<>", r):
			end()
			if n := len(words); (r == '&' || r == '>') && n > 0 && words[n-1] == (word{string(r), true}) {
				words[n-1].text += string(r)
				break
			}
			words = append(words, word{string(r), true})
		default:
			inWord = true
			text.WriteRune(r)
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("a quote is left open: %s", line)
	}
	end()
	return words, nil
}

// redirect strips redirections.
func redirect(words []word) (argv []string, writes string, err error) {
	for i := 0; i < len(words); i++ {
		if !words[i].operator {
			argv = append(argv, words[i].text)
			continue
		}
		if i+1 == len(words) || words[i+1].operator {
			return nil, "", fmt.Errorf("nothing is after %q", words[i].text)
		}
		if words[i].text != "<" {
			writes = words[i+1].text
		}
		i++
	}
	if len(argv) == 0 {
		return nil, "", fmt.Errorf("there is no command")
	}
	return argv, writes, nil
}
