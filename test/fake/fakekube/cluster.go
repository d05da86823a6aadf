package fakekube

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// The paths of some collections.
const (
	Leases  = "/apis/coordination.k8s.io/v1/namespaces/tarn/leases"
	Secrets = "/api/v1/namespaces/tarn/secrets"
	Volumes = "/api/v1/persistentvolumes"
)

// Object is any stored object.
type Object struct {
	// Only the events of a watch have APIVersion and Kind.
	APIVersion string         `json:"apiVersion,omitempty"`
	Kind       string         `json:"kind,omitempty"`
	Metadata   Metadata       `json:"metadata"`
	Spec       map[string]any `json:"spec"`
	// Data is the content of a Secret.
	Data map[string][]byte `json:"data,omitempty"`
	// An event has these fields.
	Type    string `json:"type,omitempty"`
	Message string `json:"message,omitempty"`
}

// Metadata is the metadata of an Object.
type Metadata struct {
	Name        string            `json:"name"`
	Namespace   string            `json:"namespace,omitempty"`
	UID         string            `json:"uid"`
	Version     string            `json:"resourceVersion"`
	Created     time.Time         `json:"creationTimestamp"`
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
}

// Cluster is a handler that stores objects, with the API server's versions and preconditions. A patch changes
// only annotations or data, and a list can select one label. Claims can be watched. The zero value is ready for concurrent use.
type Cluster struct {
	mu      sync.Mutex
	objects map[string]Object // by path
	version int
	// changes has the history of all claims. changed is closed by the next change, unless it is nil.
	changes []change
	changed chan struct{}
}

// Put stores an object in a collection.
func (c *Cluster) Put(collection, name string, spec map[string]any) {
	c.PutObject(collection, Object{Metadata: Metadata{Name: name}, Spec: spec})
}

// PutObject is like Put, and returns the object's UID.
func (c *Cluster) PutObject(collection string, o Object) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.store(collection+"/"+o.Metadata.Name, o).Metadata.UID
}

// Delete removes an object.
func (c *Cluster) Delete(collection, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(collection + "/" + name)
}

func (c *Cluster) remove(path string) {
	if o, exists := c.objects[path]; exists {
		c.version++
		o.Metadata.Version = strconv.Itoa(c.version)
		delete(c.objects, path)
		c.record("DELETED", path, o)
	}
}

// Objects returns the objects of a collection.
func (c *Cluster) Objects(collection string) (list []Object) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, path := range c.pathsIn(collection) {
		list = append(list, c.objects[path])
	}
	return list
}

// Count returns the number of objects in a collection.
func (c *Cluster) Count(collection string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pathsIn(collection))
}

func (c *Cluster) pathsIn(collection string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.objects)), func(path string) bool { return !strings.HasPrefix(path, collection+"/") })
}

func (c *Cluster) store(path string, o Object) Object {
	if c.objects == nil {
		c.objects = map[string]Object{}
	}
	c.version++
	if o.Metadata.Version = strconv.Itoa(c.version); o.Metadata.UID == "" {
		o.Metadata.UID, o.Metadata.Created = "uid-"+o.Metadata.Version, time.Now()
	}
	if match := claimPath.FindStringSubmatch(path); match != nil {
		o.Metadata.Namespace = match[1]
	}
	c.objects[path] = o
	c.record("MODIFIED", path, o)
	return o
}

type requestBody struct {
	Object
	Preconditions Metadata `json:"preconditions"`
}

func (c *Cluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == allClaims && r.FormValue("watch") == "true" {
		c.watch(w, r)
		return
	}
	var body requestBody
	if r.Method != http.MethodGet && json.NewDecoder(r.Body).Decode(&body) != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	code, result := c.answer(r, body)
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(result) // the client may have left
}

func (c *Cluster) answer(r *http.Request, body requestBody) (code int, result any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	path := r.URL.Path
	if r.Method == http.MethodPost {
		path += "/" + body.Metadata.Name
	}
	o, exists := c.objects[path]
	differs := func(wanted, actual string) bool { return wanted != "" && wanted != actual }
	switch {
	case path == allClaims:
		return http.StatusOK, c.listClaims()
	case r.URL.Query().Has("labelSelector"), path == Volumes:
		return http.StatusOK, c.list(r)
	case r.Method == http.MethodPost && !exists:
		return http.StatusCreated, c.store(path, body.Object)
	case !exists:
		return http.StatusNotFound, nil
	case r.Method == http.MethodPost, differs(body.Preconditions.UID, o.Metadata.UID), differs(body.Preconditions.Version, o.Metadata.Version),
		differs(body.Metadata.Version, o.Metadata.Version):
		return http.StatusConflict, nil
	case r.Method == http.MethodDelete:
		c.remove(path)
	case r.Method == http.MethodPatch && body.Data != nil:
		o.Data = maps.Collect(maps.All(o.Data))
		maps.Copy(o.Data, body.Data)
		o = c.store(path, o)
	case r.Method == http.MethodPatch:
		merged := maps.Collect(maps.All(o.Metadata.Annotations))
		if maps.Copy(merged, body.Metadata.Annotations); !maps.Equal(merged, o.Metadata.Annotations) {
			o.Metadata.Annotations = merged
			o = c.store(path, o)
		}
	}
	return http.StatusOK, o
}

// list returns one object per page, which is within any limit.
func (c *Cluster) list(r *http.Request) map[string]any {
	key, value, _ := strings.Cut(r.FormValue("labelSelector"), "=")
	for _, path := range c.pathsIn(r.URL.Path) {
		if o := c.objects[path]; path > r.FormValue("continue") && o.Metadata.Labels[key] == value {
			return map[string]any{"metadata": map[string]string{"continue": path}, "items": []Object{o}}
		}
	}
	return map[string]any{}
}

// Kubeconfig is like Serve, but returns the path of a kubeconfig.
func Kubeconfig(t testing.TB, h http.Handler) string {
	t.Helper()
	dir, host, port := Serve(t, h)
	path := filepath.Join(dir, "kubeconfig")
	if err := os.WriteFile(path, fmt.Appendf(nil, `clusters: [{name: fake, cluster: {server: "https://%s", certificate-authority: ca.crt}}]
users: [{name: fake, user: {tokenFile: token}}]
contexts: [{name: fake, context: {cluster: fake, user: fake, namespace: tarn}}]
current-context: fake
`, net.JoinHostPort(host, port)), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
