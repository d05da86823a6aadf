package sidecars

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

// others lists the images whose source is not available as a Go module. Their versions and
// flags were checked by hand.
var others = map[string]struct {
	version string
	flags   []string
}{
	"registry.k8s.io/sig-storage/livenessprobe":             {"v2.19.0", []string{"csi-address", "http-endpoint", "probe-timeout"}},
	"registry.k8s.io/sig-storage/csi-node-driver-registrar": {"v2.18.0", []string{"csi-address", "http-endpoint", "kubelet-registration-path"}},
	// Sidecars for CSI 0.2.
	"quay.io/k8scsi/csi-provisioner":  {"v0.2.1", []string{"csi-address", "provisioner"}},
	"quay.io/k8scsi/csi-attacher":     {"v0.2.0", []string{"csi-address"}},
	"quay.io/k8scsi/driver-registrar": {"v0.2.0", []string{"csi-address", "kubeconfig"}},
}

// containers returns all containers in the objects.
func containers(objects []render.Object) (list []map[string]any) {
	for _, o := range objects {
		if kind := o.Text("kind"); kind == "StatefulSet" || kind == "DaemonSet" {
			spec := o["spec"].(map[string]any)["template"].(map[string]any)["spec"].(map[string]any)
			for _, c := range spec["containers"].([]any) {
				list = append(list, c.(map[string]any))
			}
		}
	}
	return list
}

// Each image is used in one version, which is listed in others or in go.mod.
func TestImagesAreKnown(t *testing.T) {
	used := map[string]bool{}
	look := func(what string, objects []render.Object, err error) {
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range containers(objects) {
			image, version, _ := strings.Cut(c["image"].(string), ":")
			used[image] = true
			if c["name"] == "tarn" || c["name"] == "kms" {
				continue
			}
			if _, isModule := modules[strings.TrimPrefix(image, "registry.k8s.io/sig-storage/")]; isModule {
				_, want := module(t, modules[strings.TrimPrefix(image, "registry.k8s.io/sig-storage/")])
				if version != want {
					t.Errorf("%s: %s is %s, the tests know %s", what, image, version, want)
				}
				continue
			}
			k, ok := others[image]
			if !ok || version != k.version {
				t.Errorf("%s: nobody knows %s:%s", what, image, version)
			}
			for _, a := range c["args"].([]any) {
				flag, _, _ := strings.Cut(strings.TrimPrefix(a.(string), "--"), "=")
				if !slices.Contains(k.flags, flag) {
					t.Errorf("%s: nobody knows that %s has the flag %s", what, image, a)
				}
			}
		}
	}
	for _, overlay := range render.Overlays {
		objects, err := render.Kustomize(overlay)
		look(overlay, objects, err)
	}
	values, err := render.Values("combined")
	if err != nil {
		t.Fatal(err)
	}
	objects, err := render.Template("tarn", values, "v1.38.0")
	look("the chart", objects, err)
	for image := range others {
		if !used[image] {
			t.Errorf("nothing uses %s", image)
		}
	}
}

// named matches a sidecar image reference with its version.
var named = regexp.MustCompile(`(registry\.k8s\.io/sig-storage|quay\.io/k8scsi)/([a-z-]+):(v[0-9.]+)`)

// The docs and all files in deploy use the same image versions as the manifests.
func TestImagesAreNamedInOneVersion(t *testing.T) {
	found := 0
	for _, top := range []string{"README.md", "docs", "deploy", "pkg/cli/join"} {
		err := filepath.WalkDir(filepath.Join(render.Root(), top), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			raw, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			for _, m := range named.FindAllStringSubmatch(string(raw), -1) {
				found++
				want := others[m[1]+"/"+m[2]].version
				if modules[m[2]] != "" && want == "" {
					_, want = module(t, modules[m[2]])
				}
				if m[3] != want {
					t.Errorf("%s has %s, want %q", path, m[0], want)
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found < 6 {
		t.Errorf("%d are named", found)
	}
}

// remote matches a URL of a directory in the snapshotter's repository.
var remote = regexp.MustCompile(`https://github\.com/kubernetes-csi/external-snapshotter//(client/)?([a-z/-]+)\?ref=(v[0-9.]+)`)

// The snapshot manifests that the docs install exist and match the sidecar's version.
func TestWhatSnapshotsNeedIsThere(t *testing.T) {
	const page = "docs/install.md"
	raw, err := os.ReadFile(filepath.Join(render.Root(), page))
	if err != nil {
		t.Fatal(err)
	}
	found := remote.FindAllStringSubmatch(string(raw), -1)
	if len(found) != 2 {
		t.Errorf("%s installs %q", page, found)
	}
	for _, m := range found {
		// The client is a module of its own.
		dir, version := module(t, "github.com/kubernetes-csi/external-snapshotter/"+m[1]+"v8")
		if _, err := os.Stat(filepath.Join(dir, m[2], "kustomization.yaml")); err != nil || m[3] != version {
			t.Errorf("%s: %s: the tests know %s, %v", page, m[0], version, err)
		}
	}
}
