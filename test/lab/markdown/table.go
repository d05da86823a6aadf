package markdown

import "strings"

// Table returns the rows of the first table whose first column has a title. Each row maps the titles to its cells.
func Table(text, title string) (rows []map[string]string) {
	var titles []string
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.TrimPrefix(line, "|"), "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		switch isRow := strings.HasPrefix(line, "|"); {
		case titles == nil && isRow && cells[0] == title:
			titles = cells
		case titles == nil || strings.HasPrefix(line, "|-"):
		case !isRow:
			return rows
		default:
			row := map[string]string{}
			for i := range min(len(cells), len(titles)) {
				row[titles[i]] = cells[i]
			}
			rows = append(rows, row)
		}
	}
	return rows
}
