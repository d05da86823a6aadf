// Package transcript compares the output that the manual shows with the output of a real run. It runs no commands.
package transcript

import (
	"fmt"
	"regexp"
	"strings"
)

// variable matches the values that differ between runs. Each group is one kind, and a value matches only its own kind.
// Tables shorten an ID with three dots, and print the size 0 without a unit. Any other number without a unit must be equal.
var variable = regexp.MustCompile(`\b(?:` +
	`(?P<id>[0-9a-f]{8}[0-9a-f-]*\.{3}|[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b|[0-9a-f]{8,64}\b)|` +
	`(?P<time>\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d)?(?:Z|[+-]\d\d:\d\d)?)|` +
	`(?P<duration>(?:\d+(?:\.\d+)?(?:ms|[smhd]))+)\b|` +
	`(?P<size>\d+(?:\.\d+)?[KMGT]i|0)\b)`)

// padding matches the gap between two columns, whose width depends on the values.
var padding = regexp.MustCompile(` {2,}`)

// Comparer checks the commands of one example in their order. The zero value is ready for use.
type Comparer struct {
	// names holds pairs of a page's ID or time and its real value, latest first.
	names []string
}

// Compare returns an error unless the texts differ only in IDs, times, sizes and the width of columns.
func (c *Comparer) Compare(shown, printed string) error {
	want, examples := mask(shown)
	got, values := mask(printed)
	if want != got {
		return fmt.Errorf("the page shows:\n%s\nbut the command printed:\n%s", strings.TrimSpace(shown), strings.TrimSpace(printed))
	}
	for i, example := range examples {
		c.names = append([]string{example, values[i]}, c.names...)
	}
	return nil
}

// Adapt replaces the IDs and times that a command has copied from earlier output with those of this run, as a reader would.
func (c *Comparer) Adapt(command string) string {
	return strings.NewReplacer(c.names...).Replace(command)
}

// mask replaces each variable value by its kind. It also returns the values that can name an object.
func mask(text string) (masked string, names []string) {
	var b strings.Builder
	end := 0
	for _, match := range variable.FindAllStringSubmatchIndex(text, -1) {
		group := 1
		for match[2*group] < 0 {
			group++
		}
		kind := variable.SubexpNames()[group]
		if kind != "duration" && kind != "size" {
			names = append(names, text[match[0]:match[1]])
		}
		b.WriteString(text[end:match[0]] + "\x00" + kind)
		end = match[1]
	}
	lines := strings.Split(strings.TrimSpace(b.String()+text[end:]), "\n")
	for i, line := range lines {
		lines[i] = padding.ReplaceAllString(strings.TrimRight(line, " "), "  ")
	}
	return strings.Join(lines, "\n"), names
}
