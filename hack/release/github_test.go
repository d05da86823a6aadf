package main

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

const testSecret = "secret-of-the-test"

// fakeGitHub has one repository with an old release, and accepts one more. Each page lists one release.
type fakeGitHub struct {
	*httptest.Server
	sync.Mutex
	requests int
	release  map[string]any
	assets   files
}

func startGitHub(t *testing.T) *fakeGitHub {
	g, mux := &fakeGitHub{assets: files{}}, http.NewServeMux()
	handle := func(pattern string, f func(r *http.Request, body []byte) (int, any)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			g.Lock()
			defer g.Unlock()
			g.requests++
			body, err := io.ReadAll(r.Body)
			if err != nil || r.Header.Get("Authorization") != "Bearer "+testSecret {
				http.Error(w, "Bad credentials", http.StatusUnauthorized)
				return
			}
			status, answer := f(r, body)
			w.WriteHeader(status)
			json.NewEncoder(w).Encode(answer)
		})
	}
	update := func(_ *http.Request, body []byte) (int, any) {
		if err := json.Unmarshal(body, &g.release); err != nil {
			return http.StatusBadRequest, err.Error()
		}
		return http.StatusOK, g.release
	}
	handle("GET /repos/Owner/fork", func(*http.Request, []byte) (int, any) {
		return http.StatusOK, map[string]string{"html_url": g.URL + "/Owner/fork"}
	})
	handle("GET /repos/Owner/fork/releases", func(r *http.Request, _ []byte) (int, any) { return http.StatusOK, g.page(r.FormValue("page")) })
	handle("POST /repos/Owner/fork/releases", func(r *http.Request, body []byte) (int, any) {
		if g.release != nil {
			return http.StatusUnprocessableEntity, "already_exists"
		}
		g.release = map[string]any{"url": g.URL + "/release", "upload_url": g.URL + "/assets{?name,label}"}
		return update(r, body)
	})
	handle("PATCH /release", update)
	handle("POST /assets", func(r *http.Request, body []byte) (int, any) {
		if g.assets[r.FormValue("name")] != nil {
			return http.StatusUnprocessableEntity, "already_exists"
		}
		g.assets[r.FormValue("name")] = body
		return http.StatusCreated, nil
	})
	handle("DELETE /assets/{name}", func(r *http.Request, _ []byte) (int, any) {
		delete(g.assets, r.PathValue("name"))
		return http.StatusNoContent, nil
	})
	g.Server = httptest.NewTLSServer(mux)
	t.Cleanup(g.Close)
	return g
}

func (g *fakeGitHub) page(number string) []map[string]any {
	if number == "1" {
		return []map[string]any{{"tag_name": "v0.1.0"}}
	}
	if number != "2" || g.release == nil {
		return []map[string]any{}
	}
	var assets []map[string]string
	for name := range g.assets {
		assets = append(assets, map[string]string{"name": name, "url": g.URL + "/assets/" + name})
	}
	g.release["assets"] = assets
	return []map[string]any{g.release}
}

// inspect runs f while no request is served.
func (g *fakeGitHub) inspect(f func()) {
	g.Lock()
	defer g.Unlock()
	f()
}
