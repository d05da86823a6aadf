package ui

import (
	"net/url"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/monitoring"
)

// list is one page of the rows that match a search.
type list[Row any] struct {
	monitoring.Paging
	Rows []Row
}

// search selects the rows in which a field contains the parameter "q", ignoring case. It modifies rows.
func search[Row any](rows []Row, query url.Values, fields func(Row) []string) list[Row] {
	word := strings.ToLower(strings.TrimSpace(query.Get("q")))
	matches := func(field string) bool { return strings.Contains(strings.ToLower(field), word) }
	rows = slices.DeleteFunc(rows, func(r Row) bool { return !slices.ContainsFunc(fields(r), matches) })
	paging := monitoring.NewPaging(len(rows), query)
	return list[Row]{paging, rows[paging.From-1 : paging.To]}
}
