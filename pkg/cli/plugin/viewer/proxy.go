package viewer

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"path"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/ui/tunnel"
)

// contentSecurityPolicy allows only the pod's style sheet and forms. It blocks scripts, images and framing.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// proxy passes on the requests whose path begins with the token. A cookie would be unsafe, because browsers send it to
// all ports of 127.0.0.1, including those of other users.
type proxy struct {
	pod   *tunnel.Client
	token string
	edits []Edit
}

func isSameToken(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// ServeHTTP implements http.Handler.
func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	// The port can differ, for example behind `ssh -L`.
	host, _, _ := strings.Cut(r.Host, ":")
	token, rest, hasSlash := strings.Cut(strings.TrimPrefix(r.URL.RequestURI(), "/"), "/")
	switch {
	case host != "127.0.0.1" && host != "localhost": // a web site can point its own name at 127.0.0.1
		http.Error(w, "the host name is wrong: open the URL that `kubectl tarn ui` has printed", http.StatusForbidden)
	case r.Method != http.MethodGet:
		h.Set("Allow", http.MethodGet)
		http.Error(w, "the pages are read-only", http.StatusMethodNotAllowed)
	case isSameToken(token, p.token) && hasSlash:
		p.relay(w, r, "/"+rest)
	case isSameToken(token, p.token):
		http.Redirect(w, r, "/"+p.token+"/", http.StatusSeeOther)
	default:
		http.Error(w, "the URL is wrong or expired: open the URL that `kubectl tarn ui` has printed", http.StatusForbidden)
	}
}

func (p *proxy) relay(w http.ResponseWriter, r *http.Request, target string) {
	ctx, cancel := context.WithTimeout(r.Context(), pageTimeout)
	defer cancel()
	page, err := p.pod.Get(ctx, target)
	if err == nil && (page.Status < http.StatusOK || http.StatusText(page.Status) == "") {
		err = fmt.Errorf("status %d is invalid", page.Status)
	}
	if err != nil {
		http.Error(w, "cannot get the page from the pod: "+err.Error(), http.StatusBadGateway)
		return
	}
	if page.Status == http.StatusOK {
		pagePath, _, _ := strings.Cut(target, "?")
		for _, edit := range p.edits {
			page.Body = edit(ctx, pagePath, page.Body)
		}
	}
	kind := "text/html"
	if path.Ext(r.URL.Path) == ".css" {
		kind = "text/css"
	}
	w.Header().Set("Content-Type", kind+"; charset=utf-8")
	w.WriteHeader(page.Status)
	_, _ = w.Write(page.Body) // fails only if the browser has disconnected
}
