package survey

import (
	"fmt"
	"html"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
)

// These parts of the status page are the same in version 0.6.0. The page escapes all other text, so they occur once.
const (
	stateStart   = `<p class="state" id="state">`
	healthyBadge = `<span class="badge good">healthy</span>`
	mainStart    = `<main>`
)

// AddToPage returns the daemon's status page with the result above the daemon's problems. The page's header no longer
// shows "healthy" if the result has a problem or is incomplete.
func (r Result) AddToPage(body []byte) []byte {
	var badges []string
	var items, notes string
	for _, p := range r.Problems {
		row := p.forText(namedNodes)
		badges = append(badges, badge(p.Severity, row.Host+": "+row.Summary))
		items += fmt.Sprintf(`<li class="detailed">%s %s <small>%s</small></li>`, badges[len(badges)-1], escape(row.Message), escape(row.Reason))
	}
	if items != "" {
		items = `<ul class="problems" id="cluster">` + items + `</ul>`
	}
	for _, text := range r.Unread {
		badges = append(badges, badge(warning, "incomplete"))
		notes += `<p class="note">Not read: ` + escape(text) + `</p>`
	}
	if r.UnaskedNodes > 0 {
		notes += `<p class="note">` + escape(strings.ReplaceAll(r.describeUnasked(), "`", "")) + `</p>`
	}
	page := string(body)
	if len(badges) > 0 {
		page = strings.Replace(strings.Replace(page, healthyBadge, "", 1), stateStart, stateStart+badges[0]+" ", 1)
	}
	return []byte(strings.Replace(page, mainStart, mainStart+items+notes, 1))
}

func badge(severity, text string) string {
	class := "fair"
	if severity == critical {
		class = "bad"
	}
	return `<span class="badge ` + class + `">` + escape(text) + `</span>`
}

func escape(text string) string { return html.EscapeString(terminal.EscapeLine(text)) }
