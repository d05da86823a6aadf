package monitoring

import (
	"maps"
	"net/url"
	"strconv"
)

// pageSize is the number of rows per page.
const pageSize = 100

// Paging describes one page of a long list.
type Paging struct {
	// The page has the rows From to To of Matching, counted from 1.
	From, To, Matching int
	// Number is the number of pages.
	PageNumber, Number int
	// Previous and Next are relative URLs, or empty at the ends of the list.
	Previous, Next string
}

// NewPaging returns the page that the parameter "page" selects, or else the nearest page. Its links keep the other
// parameters.
func NewPaging(matching int, query url.Values) Paging {
	p := Paging{Matching: matching, Number: max(1, (matching+pageSize-1)/pageSize), PageNumber: 1}
	if n, err := strconv.Atoi(query.Get("page")); err == nil {
		p.PageNumber = min(max(n, 1), p.Number)
	}
	p.From, p.To = (p.PageNumber-1)*pageSize+1, min(p.PageNumber*pageSize, matching)
	if p.PageNumber > 1 {
		p.Previous = pageURL(query, p.PageNumber-1)
	}
	if p.PageNumber < p.Number {
		p.Next = pageURL(query, p.PageNumber+1)
	}
	return p
}

func pageURL(query url.Values, number int) string {
	v := url.Values{}
	maps.Copy(v, query)
	v.Set("page", strconv.Itoa(number))
	return "?" + v.Encode()
}
