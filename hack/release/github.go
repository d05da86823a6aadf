package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const requestTimeout = 10 * time.Minute

// github is a client for the releases of one repository: https://docs.github.com/rest/releases.
type github struct{ url, token string }

type githubRelease struct {
	URL       string `json:"url"`
	UploadURL string `json:"upload_url"` // a URI template
	Tag       string `json:"tag_name"`
	Draft     bool   `json:"draft"`
	Assets    []struct{ Name, URL string }
}

func githubFromEnvironment() (github, error) {
	address, err := required("RELEASE_API")
	if err == nil && !strings.HasPrefix(address, "https://") {
		err = fmt.Errorf("RELEASE_API is %q: use the form https://HOST/repos/OWNER/NAME", address)
	}
	token, tokenErr := required("RELEASE_TOKEN")
	return github{strings.TrimSuffix(address, "/"), token}, errors.Join(err, tokenErr)
}

func (g github) homepage() (string, error) {
	var repository struct {
		URL string `json:"html_url"`
	}
	err := g.call(http.MethodGet, g.url, "", nil, &repository)
	return repository.URL, err
}

// draft returns the draft for a tag, which it creates if necessary. It fails if the release is public.
func (g github) draft(tag, notes string) (githubRelease, error) {
	// The lookup by tag omits drafts.
	for page := 1; ; page++ {
		var list []githubRelease
		if err := g.call(http.MethodGet, fmt.Sprint(g.url, "/releases?page=", page), "", nil, &list); err != nil {
			return githubRelease{}, err
		}
		if len(list) == 0 {
			return g.write(http.MethodPost, g.url+"/releases", map[string]any{
				"tag_name": tag, "name": tag, "body": notes, "draft": true, "prerelease": strings.Contains(tag, "-"),
			})
		}
		for _, r := range list {
			if r.Tag != tag {
				continue
			}
			if !r.Draft {
				return r, fmt.Errorf("%s is already published: release a new version", tag)
			}
			return r, nil
		}
	}
}

// upload adds files to a draft, in place of those that an earlier attempt has left.
func (g github) upload(draft githubRelease, content files) error {
	for _, asset := range draft.Assets {
		if _, ours := content[asset.Name]; ours {
			if err := g.call(http.MethodDelete, asset.URL, "", nil, nil); err != nil {
				return err
			}
		}
	}
	address, _, _ := strings.Cut(draft.UploadURL, "{")
	for _, name := range content.names() {
		if err := g.call(http.MethodPost, address+"?name="+url.QueryEscape(name), "application/octet-stream", content[name], nil); err != nil {
			return err
		}
	}
	return nil
}

// finish makes a draft public.
func (g github) finish(draft githubRelease) error {
	_, err := g.write(http.MethodPatch, draft.URL, map[string]any{"tag_name": draft.Tag, "draft": false})
	return err
}

func (g github) write(method, address string, fields map[string]any) (r githubRelease, err error) {
	body, err := json.Marshal(fields)
	if err == nil {
		err = g.call(method, address, "application/json", body, &r)
	}
	return r, err
}

// call sends a request, and decodes the response into result unless that is nil.
func (g github) call(method, address, contentType string, body []byte, result any) error {
	request, err := http.NewRequest(method, address, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+g.token)
	request.Header.Set("Accept", "application/vnd.github+json")
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	response, err := (&http.Client{Timeout: requestTimeout}).Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %.500s", response.Status, answer)
	}
	if err == nil && result != nil {
		err = json.Unmarshal(answer, result)
	}
	if err != nil {
		return fmt.Errorf("cannot %s %s: %w", method, address, err)
	}
	return nil
}
