package main

import (
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// pageColumns is the width that a table must not exceed, unless the format is wide.
	pageColumns = 120
	ellipsis    = "..."
)

// narrowing allows a table to shorten the cells of one column to a width.
type narrowing struct {
	header string
	width  int
	// keepEnd keeps both ends of a cell. Claims and snapshots often differ only at their end.
	keepEnd bool
}

// printNarrowed is like printRows, but applies the narrowings in order until the table fits.
func printNarrowed(w io.Writer, rows [][]string, narrowings ...narrowing) error {
	for _, row := range rows {
		for i := range row {
			row[i] = terminal.EscapeLine(row[i])
		}
	}
	widths, excess := measureColumns(rows)
	keepEnd := make([]bool, len(widths))
	for _, n := range narrowings {
		if i := slices.Index(rows[0], n.header); i >= 0 {
			cut := max(0, min(excess, widths[i]-max(n.width, len(n.header))))
			widths[i], excess, keepEnd[i] = widths[i]-cut, excess-cut, n.keepEnd
		}
	}
	for _, row := range rows {
		for i := range row {
			row[i] = shortenCell(row[i], widths[i], keepEnd[i])
		}
	}
	return printRows(w, rows)
}

// measureColumns returns the width of each column, and by how much the table is wider than the page.
func measureColumns(rows [][]string) (widths []int, excess int) {
	widths = make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	excess = -pageColumns - columnGap
	for _, width := range widths {
		excess += width + columnGap
	}
	return widths, excess
}

// withoutColumns returns a copy of a table that lacks the columns with the given headers.
func withoutColumns(rows [][]string, headers ...string) [][]string {
	kept := make([][]string, len(rows))
	for i, row := range rows {
		for column, cell := range row {
			if !slices.Contains(headers, rows[0][column]) {
				kept[i] = append(kept[i], cell)
			}
		}
	}
	return kept
}

func shortenCell(cell string, width int, keepEnd bool) string {
	runes := []rune(cell)
	if len(runes) <= width {
		return cell
	}
	start, end := width-len(ellipsis), 0
	if keepEnd {
		start, end = start-start/2, start/2
	}
	return string(runes[:start]) + ellipsis + string(runes[len(runes)-end:])
}

// printParagraph writes text in lines that fit the page, and indents all but the first. It never
// splits a word.
func printParagraph(w io.Writer, text string) error {
	var lines []string
	for word := range strings.FieldsSeq(terminal.EscapeLine(text)) {
		switch last := len(lines) - 1; {
		case last < 0:
			lines = append(lines, word)
		case utf8.RuneCountInString(lines[last]+" "+word) > pageColumns:
			lines = append(lines, "  "+word)
		default:
			lines[last] += " " + word
		}
	}
	_, err := io.WriteString(w, strings.Join(lines, "\n")+"\n")
	return err
}

// printList is like printAs, but replaces the table of an empty list with a message. It prints no
// message if the list is empty because of an error.
func printList[T any](o *printer, list []T, unread error, message string, table func(io.Writer, []T) error) error {
	return printAs(o, list, func(w io.Writer, list []T) error {
		switch {
		case len(list) > 0:
			return table(w, list)
		case unread == nil:
			return printParagraph(w, message)
		}
		return nil
	})
}

// nameOfVolume returns a volume's claim and ID for a message.
func nameOfVolume(owner volume.Owner, id string) string {
	if owner.String() == "" {
		return id
	}
	return volume.Printable(owner.String()) + " (" + id + ")"
}
