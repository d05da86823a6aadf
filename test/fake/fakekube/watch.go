package fakekube

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strconv"
)

const allClaims = "/api/v1/persistentvolumeclaims"

var claimPath = regexp.MustCompile(`^/api/v1/namespaces/([^/]+)/persistentvolumeclaims/`)

// change is an event of a watch.
type change struct {
	Type    string `json:"type"`
	Object  Object `json:"object"`
	version int
}

func (c *Cluster) record(kind, path string, o Object) {
	if !claimPath.MatchString(path) {
		return
	}
	o.APIVersion, o.Kind = "v1", "PersistentVolumeClaim"
	if c.changes = append(c.changes, change{kind, o, c.version}); c.changed != nil {
		close(c.changed)
		c.changed = nil
	}
}

func (c *Cluster) listClaims() map[string]any {
	var items []Object
	for path, o := range c.objects {
		if claimPath.MatchString(path) {
			items = append(items, o)
		}
	}
	return map[string]any{"metadata": Metadata{Version: strconv.Itoa(c.version)}, "items": items}
}

// watch sends the changes after the request's version until the client leaves.
func (c *Cluster) watch(w http.ResponseWriter, r *http.Request) {
	after, err := strconv.Atoi(r.FormValue("resourceVersion"))
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	for sent := 0; ; {
		c.mu.Lock()
		if c.changed == nil {
			c.changed = make(chan struct{})
		}
		list, changed := c.changes[sent:], c.changed
		c.mu.Unlock()
		for _, e := range list {
			if sent++; e.version > after && json.NewEncoder(w).Encode(e) != nil {
				return
			}
		}
		if http.NewResponseController(w).Flush() != nil {
			return
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}
