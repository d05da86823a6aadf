package ui

import (
	"context"
	"errors"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// These are the elements and attributes of the status page, apart from its links.
var (
	safeElements   = strings.Fields("a article b button code dd div dl dt form h1 h2 h3 header input li main nav p rect section small span svg table tbody td th thead tr ul")
	safeAttributes = strings.Fields("aria-label class height id method name placeholder rel role type value width")
)

func (s Site) loadStatus(ctx context.Context, p *page) error {
	ctx, cancel := context.WithTimeout(ctx, daemonTimeout)
	defer cancel()
	body, err := s.Status(ctx, p.Query)
	if err == nil {
		p.Data, err = checkMarkup(body)
	}
	if err != nil {
		return fmt.Errorf("cannot read the status page: %w", err)
	}
	return nil
}

// checkMarkup refuses markup that the status page does not use, because a sidecar can answer in the daemon's place.
// The viewer's policy blocks scripts, but not a link or a redirect to another site. The result is written from the
// tokens, so that a browser cannot parse it differently.
func checkMarkup(body string) (template.HTML, error) {
	var out strings.Builder
	tokens := html.NewTokenizer(strings.NewReader(body))
	for tokens.Next() != html.ErrorToken {
		t := tokens.Token()
		if t.Type != html.TextToken && (!slices.Contains(safeElements, t.Data) || slices.ContainsFunc(t.Attr, isUnsafe)) {
			return "", fmt.Errorf("the markup %.80q is not allowed: check that no sidecar has replaced the daemon's socket", t.String())
		}
		out.WriteString(t.String())
	}
	if err := tokens.Err(); !errors.Is(err, io.EOF) {
		return "", err
	}
	return template.HTML(out.String()), nil
}

func isUnsafe(a html.Attribute) bool {
	if a.Key == "href" || a.Key == "action" {
		return !strings.HasPrefix(a.Val, "?")
	}
	return !slices.Contains(safeAttributes, a.Key)
}
