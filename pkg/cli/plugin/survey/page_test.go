package survey

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/monitoring"
)

func TestTheDaemonsPageIsHealthyOnlyWithItsPods(t *testing.T) {
	body, err := monitoring.PageBody(monitoring.Sources{Children: func() []run.Child { return nil }})(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	if page := string(Result{}.AddToPage([]byte(body))); page != body || !strings.Contains(page, ">healthy<") {
		t.Errorf("the healthy page is:\n%s", page)
	}
	f := healthy()
	f.setNode("b", deadNode)
	for badge, c := range map[string]struct {
		result Result
		detail string
	}{
		`<span class="badge bad">b: node not ready`: {Result{Problems: merge(f.examine())}, "start the machine"},
		`<span class="badge fair">incomplete`:       {Result{Unread: []string{"nodes"}}, "Not read: nodes"},
	} {
		header, main, _ := strings.Cut(string(c.result.AddToPage([]byte(body))), "</header>")
		if strings.Contains(header, "healthy") || !strings.Contains(header, badge) || !strings.Contains(main, c.detail) {
			t.Errorf("want %s and %q:\n%s%s", badge, c.detail, header, main)
		}
	}
}
