package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/protect/browse"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// fileList prints entries as they arrive, because a volume can have millions. So its columns have fixed widths.
type fileList struct {
	w        io.Writer
	format   string
	hasBegun bool
}

const fileColumns = "%-9s  %-4s  %9s  %-25s  %s\n"

var fileHeading = fmt.Sprintf(fileColumns, "TYPE", "MODE", "SIZE", "MODIFIED", "PATH")

func (l *fileList) add(entries []browse.Entry) error {
	var text strings.Builder
	for _, e := range entries {
		row, err := l.row(e)
		if err != nil {
			return err
		}
		text.WriteString(row)
		l.hasBegun = true
	}
	_, err := io.WriteString(l.w, text.String())
	return err
}

func (l *fileList) row(e browse.Entry) (string, error) {
	switch l.format {
	case formatJSON:
		raw, err := json.Marshal(e)
		return l.firstOr("[", ",") + "\n  " + string(raw), err
	case formatYAML:
		var document strings.Builder
		err := printYAML(&document, []browse.Entry{e})
		return strings.TrimPrefix(document.String(), l.firstOr("", "---\n")), err
	}
	size, name := "-", quoteOddName(e.Path)
	if e.Type == browse.TypeFile {
		size = volume.Size(e.SizeBytes).Rounded()
	}
	if e.Target != "" {
		name += " -> " + quoteOddName(e.Target)
	}
	return l.firstOr(fileHeading, "") + fmt.Sprintf(fileColumns, e.Type, e.Mode, size, printTime(e.Modified), name), nil
}

// end completes the list. Without it, the JSON of a failed command cannot pass for a complete list.
func (l *fileList) end() error {
	text := l.firstOr(fileHeading, "")
	switch l.format {
	case formatJSON:
		text = l.firstOr("[]\n", "\n]\n")
	case formatYAML:
		text = l.firstOr("---\n[]\n", "")
	}
	_, err := io.WriteString(l.w, text)
	return err
}

func (l *fileList) firstOr(first, later string) string {
	if l.hasBegun {
		return later
	}
	return first
}

// quoteOddName quotes a name that could pass for another row or a link, or that has invisible characters.
func quoteOddName(name string) string {
	if quoted := strconv.Quote(name); quoted != `"`+name+`"` || strings.TrimSpace(name) != name || strings.Contains(name, " -> ") {
		return quoted
	}
	return name
}
