// Package sidecars checks the flags and roles in the manifests against the sources of the
// kubernetes-csi sidecars in go.mod.
package sidecars

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

// modules maps sidecars to their Go modules. The liveness probe and the registrar are not
// available as modules.
var modules = map[string]string{
	"csi-provisioner": "github.com/kubernetes-csi/external-provisioner/v6",
	"csi-attacher":    "github.com/kubernetes-csi/external-attacher/v4",
	"csi-resizer":     "github.com/kubernetes-csi/external-resizer/v2",
	"csi-snapshotter": "github.com/kubernetes-csi/external-snapshotter/v8",
}

// common is the module that defines the flags shared by all sidecars.
const common = "github.com/kubernetes-csi/csi-lib-utils"

// module returns a module's source directory and version, downloading it if necessary.
func module(t *testing.T, path string) (dir, version string) {
	t.Helper()
	out, err := exec.Command("go", "mod", "download", "-json", path).Output()
	var m struct{ Dir, Version, Error string }
	if err == nil {
		err = json.Unmarshal(out, &m)
	}
	if err != nil || m.Dir == "" || m.Version == "" {
		t.Fatalf("%s: %v, %s", path, err, out)
	}
	return m.Dir, m.Version
}

// A sidecar is a container of a controller's pod.
type sidecar struct {
	overlay, name, image string
	args                 []string
}

// layout renders an overlay with its components, or the chart's example with a router.
func layout(with []string) ([]render.Object, error) {
	if slices.Contains(render.Overlays, with[0]) {
		return render.Kustomize(with[0], with[1:]...)
	}
	values, err := render.Values(with[0])
	if err != nil {
		return nil, err
	}
	values["csiDriver"] = map[string]any{"storageCapacity": true}
	return render.Template("tarn", values, render.Newest)
}

// controllers returns the controller sidecars of the overlays that use the versions in
// go.mod.
func controllers(t *testing.T) (list []sidecar) {
	t.Helper()
	for _, with := range [][]string{{"combined"}, {"combined", "storage-capacity"}, {"split"}, {"hosts"}} {
		objects, err := layout(with)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range objects {
			if kind := o.Text("kind"); kind != "StatefulSet" && kind != "Deployment" {
				continue
			}
			spec := o["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)
			for _, c := range spec["containers"].([]any) {
				c := c.(map[string]any)
				one := sidecar{overlay: strings.Join(with, "+"), name: c["name"].(string), image: c["image"].(string)}
				for _, a := range c["args"].([]any) {
					one.args = append(one.args, a.(string))
				}
				list = append(list, one)
			}
		}
	}
	return list
}

// definition matches a flag definition such as flag.Bool("name" or flags.StringVar(&x,
// "name".
var definition = regexp.MustCompile(`(?i)flags?\.\w+\((?:&[\w.]+, )?"([a-z-]+)"`)

func flagsOf(t *testing.T, folder string) map[string]bool {
	t.Helper()
	known := map[string]bool{}
	files, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no Go files: %v", folder, err)
	}
	for _, file := range files {
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range definition.FindAllStringSubmatch(string(raw), -1) {
			known[m[1]] = true
		}
	}
	return known
}

// known returns the flags that a sidecar defines.
func known(t *testing.T, name string) map[string]bool {
	t.Helper()
	dir, _ := module(t, modules[name])
	all, _ := module(t, common)
	flags := flagsOf(t, filepath.Join(dir, "cmd", name))
	maps.Copy(flags, flagsOf(t, filepath.Join(all, "standardflags")))
	return flags
}

func wantFlags(t *testing.T, what string, known map[string]bool, args []string) {
	t.Helper()
	for _, a := range args {
		flag, _, _ := strings.Cut(strings.TrimPrefix(a, "--"), "=")
		if !strings.HasPrefix(a, "--") || !known[flag] {
			t.Errorf("%s has no flag %s", what, a)
		}
	}
}

// The image versions match go.mod, and each sidecar defines every flag that it is given.
func TestSidecarsHaveTheirFlags(t *testing.T) {
	found := map[string]int{}
	for _, c := range controllers(t) {
		path, ok := modules[c.name]
		if !ok {
			continue
		}
		found[c.name]++
		_, version := module(t, path)
		if want := "registry.k8s.io/sig-storage/" + c.name + ":" + version; c.image != want {
			t.Errorf("%s: %s is %s, not %s", c.overlay, c.name, c.image, want)
		}
		wantFlags(t, c.overlay+": "+c.name, known(t, c.name), c.args)
	}
	for name := range modules {
		if found[name] != 5 {
			t.Errorf("%d controllers have a %s", found[name], name)
		}
	}
}

// permission is one verb on one kind of object.
type permission struct{ group, resource, verb string }

func (p permission) String() string { return p.verb + " " + p.resource + "." + p.group }

func permissions(list []render.Object) map[permission]bool {
	all := map[permission]bool{}
	for _, o := range list {
		if kind := o.Text("kind"); kind != "Role" && kind != "ClusterRole" {
			continue
		}
		for _, r := range o["rules"].([]any) {
			r := r.(map[string]any)
			for _, g := range r["apiGroups"].([]any) {
				for _, res := range r["resources"].([]any) {
					for _, v := range r["verbs"].([]any) {
						all[permission{g.(string), res.(string), v.(string)}] = true
					}
				}
			}
		}
	}
	return all
}

// spared lists the upstream permissions that Tarn's manifests omit, each with its reason.
var spared = map[string]string{
	"leases":      "there is one controller and no election of a leader",
	"replicasets": "the controller is a StatefulSet",
	"pods":        "csi-resizer looks at Pods only with --handle-volume-inuse-error",
	"events":      "an event is created, and patched when it comes again",
}

// The role equals the sidecars' upstream roles, minus spared, plus read access to the
// driver's CSIDriver and to the namespace that identifies the cluster.
func TestTheRoleIsWhatTheSidecarsNeed(t *testing.T) {
	wanted := map[permission]bool{{"storage.k8s.io", "csidrivers", "get"}: true, {"", "namespaces", "get"}: true}
	for name, path := range modules {
		dir, _ := module(t, path)
		file := filepath.Join(dir, "deploy/kubernetes/rbac.yaml")
		if name == "csi-snapshotter" {
			file = filepath.Join(dir, "deploy/kubernetes/csi-snapshotter/rbac-csi-snapshotter.yaml")
		}
		raw, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		list, err := render.Objects(raw)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(wanted, permissions(list))
	}
	// Include storage-capacity, which has its own role.
	objects, err := render.Kustomize("combined", "storage-capacity")
	if err != nil {
		t.Fatal(err)
	}
	// The key service, rebind, the sidecars' token and the moves of pods have their own roles, which are compared rule by rule.
	ownRoles := map[string]string{
		"Role tarn/tarn-keys": "[map[apiGroups:[] resourceNames:[tarn-key-service] resources:[configmaps] verbs:[get patch]] " +
			"map[apiGroups:[] resources:[secrets] verbs:[create]] map[apiGroups:[] resourceNames:[tarn-master-key] resources:[secrets] verbs:[get]]]",
		"Role tarn/tarn-claims":        "[map[apiGroups:[coordination.k8s.io] resources:[leases] verbs:[list create patch delete]]]",
		"Role tarn/tarn-sidecar-token": "[map[apiGroups:[] resourceNames:[tarn-sidecars] resources:[serviceaccounts/token] verbs:[create]]]",
		"Role tarn/tarn-node-loss":     "[map[apiGroups:[coordination.k8s.io] resources:[leases] verbs:[get update]]]",
		"ClusterRole /tarn-node-loss": "[map[apiGroups:[] resources:[pods] verbs:[list delete]] map[apiGroups:[] resources:[pods/status] verbs:[patch]] " +
			"map[apiGroups:[storage.k8s.io] resources:[volumeattachments] verbs:[delete]]]",
		"ClusterRole /tarn-token-review": "[map[apiGroups:[authentication.k8s.io] resources:[tokenreviews] verbs:[create]]]",
	}
	ours := permissions(slices.DeleteFunc(objects, func(o render.Object) bool { return fmt.Sprint(o["rules"]) == ownRoles[o.String()] }))
	if len(ours) < 30 || len(wanted) < 30 {
		t.Fatalf("%d and %d permissions were found", len(ours), len(wanted))
	}
	for p := range ours {
		if !wanted[p] {
			t.Errorf("nobody needs to %s", p)
		}
		if slices.Contains([]string{"secrets", "*"}, p.resource) || p.verb == "*" || p.group == "*" {
			t.Errorf("%s is too much", p)
		}
	}
	unused := maps.Clone(spared)
	for p := range wanted {
		if ours[p] {
			continue
		}
		if spared[p.resource] == "" {
			t.Errorf("a sidecar needs to %s", p)
		}
		delete(unused, p.resource)
	}
	for resource := range unused {
		t.Errorf("nothing of %s is spared", resource)
	}
}

// A controller pod has the permissions and the pod name that it needs to send events. See
// docs/monitoring.md.
func TestTheDriverMayRecordEvents(t *testing.T) {
	for _, overlay := range []string{"combined", "split", "csi-0.2"} {
		objects, err := render.Kustomize(overlay)
		if err != nil {
			t.Fatal(err)
		}
		may := permissions(objects)
		for _, p := range []permission{{"", "persistentvolumes", "get"}, {"", "events", "create"}, {"", "events", "patch"}} {
			if !may[p] {
				t.Errorf("%s: the driver may not %s", overlay, p)
			}
		}
		for _, o := range objects {
			if o.Text("kind") != "StatefulSet" {
				continue
			}
			var names []string
			spec := o["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)
			for _, c := range spec["containers"].([]any) {
				if c := c.(map[string]any); c["name"] == "tarn" {
					for _, e := range c["env"].([]any) {
						names = append(names, e.(map[string]any)["name"].(string))
					}
				}
			}
			if !slices.Contains(names, "POD_NAME") || !slices.Contains(names, "POD_UID") {
				t.Errorf("%s: tarn of %s has %q", overlay, o, names)
			}
		}
	}
}
