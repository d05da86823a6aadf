//go:build owners

package owners

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/lab/controlplane"
)

// tools has each way to deploy an application.
var tools = map[string]func(*app) error{
	"kubectl": func(a *app) error { return a.pipeTo(controlplane.Program("kubectl"), "apply", "--filename=-") },
	"kubectl-server": func(a *app) error {
		return a.pipeTo(controlplane.Program("kubectl"), "apply", "--server-side", "--filename=-")
	},
	"flux":       func(a *app) error { return a.pipeTo(ownerTool("flux")) },
	"flux-force": func(a *app) error { return a.pipeTo(ownerTool("flux"), "-force") },
	"helm3":      func(a *app) error { return a.upgrade("helm3") },
	"helm4":      func(a *app) error { return a.upgrade("helm4") },
}

// claim is the part of a claim's manifest that differs from the others.
type claim struct {
	class, volumeName string
	// fields has further fields of the spec.
	fields string
}

// app is a user's manifests, and the tool that deploys them into a namespace.
type app struct {
	*site
	t               *testing.T
	tool, namespace string
	claims          map[string]*claim
	// version is that of the chart, and the claims' size in GiB. A label has it too, and another one has it in its name.
	version int
}

func (s *site) newApp(t *testing.T, tool string, claims map[string]*claim) *app {
	namespace := strings.ToLower(strings.NewReplacer("TestOwners/", "", "/", "-").Replace(t.Name()))
	s.kubectl(t, "create", "namespace", namespace)
	return &app{site: s, t: t, tool: tool, namespace: namespace, claims: claims, version: 1}
}

// templatedClaim is deployed as the template of a StatefulSet.
const templatedClaim = "data-db-0"

func (a *app) names() []string { return slices.Sorted(maps.Keys(a.claims)) }

func (a *app) manifests() string {
	var objects []string
	for _, name := range a.names() {
		c := a.claims[name]
		spec := fmt.Sprintf("storageClassName: %s, accessModes: [ReadWriteOnce], %s", c.class, c.fields)
		if c.volumeName != "" {
			spec += "volumeName: " + c.volumeName + ", "
		}
		if name == templatedClaim {
			objects = append(objects, fmt.Sprintf(`{apiVersion: apps/v1, kind: StatefulSet, metadata: {namespace: %s, name: db}, spec: {replicas: 0, selector: {matchLabels: {app: db } },
  template: {metadata: {labels: {app: db } }, spec: {containers: [{name: db, image: db }] } },
  volumeClaimTemplates: [{metadata: {name: data }, spec: {%s resources: {requests: {storage: 1Gi } } } }] } }`, a.namespace, spec))
			continue
		}
		objects = append(objects, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: %s, name: %s, labels: {version: v%d, only-in-v%[3]d: it } },
  spec: {%s resources: {requests: {storage: %[3]dGi } } } }`, a.namespace, name, a.version, spec))
	}
	return documents(objects)
}

func (a *app) pipeTo(program string, args ...string) error {
	_, err := controlplane.Output(a.t, a.As("admin"), a.manifests(), program, args...)
	return err
}

func (a *app) upgrade(helm string) error {
	chart := a.t.TempDir()
	rig.Must(a.t, os.Mkdir(filepath.Join(chart, "templates"), 0o700))
	for name, text := range map[string]string{"Chart.yaml": fmt.Sprintf("apiVersion: v2\nname: app\nversion: %d.0.0\n", a.version), "templates/app.yaml": a.manifests()} {
		rig.Must(a.t, os.WriteFile(filepath.Join(chart, name), []byte(text), 0o600))
	}
	_, err := controlplane.Output(a.t, a.As("admin"), "", ownerTool(helm), "upgrade", "--install", "--namespace="+a.namespace, "app", chart)
	return err
}

func (a *app) deploy() {
	a.t.Helper()
	rig.Must(a.t, tools[a.tool](a))
}

// field returns a JSONPath of a claim.
func (a *app) field(name, path string) string {
	a.t.Helper()
	return a.kubectl(a.t, "get", "--namespace="+a.namespace, "pvc/"+name, "--output=jsonpath="+path)
}

// identities returns the UID and the volume of each claim.
func (a *app) identities() string {
	return a.kubectl(a.t, "get", "--namespace="+a.namespace, "pvc", "--output=custom-columns=:.metadata.name,:.metadata.uid,:.spec.volumeName,:.status.phase")
}

// deploysAsBefore deploys the manifests, and then their next version. Neither may replace a claim.
func (a *app) deploysAsBefore() {
	a.t.Helper()
	before := a.identities()
	a.deploy()
	a.version++
	a.deploy()
	if after := a.identities(); after != before {
		a.t.Fatalf("the claims were\n%s\nand are now\n%s", before, after)
	}
	for _, name := range a.names() {
		got := a.field(name, "{.spec.resources.requests.storage} {.metadata.labels}")
		isNew := strings.HasPrefix(got, fmt.Sprintf("%dGi ", a.version)) && strings.Contains(got, fmt.Sprintf(`"version":"v%d"`, a.version))
		if hasOldLabel := strings.Count(got, "only-in-") > 1; name != templatedClaim && (!isNew || hasOldLabel) {
			a.t.Errorf("claim %s is not that of version %d: %s", name, a.version, got)
		}
	}
}

// tryPlugin runs `kubectl tarn` for the namespace, as the operator.
func (a *app) tryPlugin(line string, env ...string) (string, error) {
	env = slices.Concat(env, a.As("operator"), []string{"PATH=" + a.Dir, "TARN_CONFIG=" + a.Path("router.yaml")})
	return controlplane.Output(a.t, env, "", built("kubectl-tarn"), append(strings.Fields(line), "--namespace="+a.namespace)...)
}

func (a *app) plugin(line string) string {
	a.t.Helper()
	out, err := a.tryPlugin(line)
	rig.Must(a.t, err)
	return out
}

func (a *app) wantRefusal(line, text string, env ...string) {
	a.t.Helper()
	if _, err := a.tryPlugin(line, env...); err == nil || !strings.Contains(err.Error(), text) {
		a.t.Fatalf("want a failure with %q, got: %v", text, err)
	}
}

// provide creates a PersistentVolume for a pending claim, as external-provisioner would.
func (a *app) provide(name, pv, csi string) {
	a.t.Helper()
	a.create(a.t, fmt.Sprintf(`{apiVersion: v1, kind: PersistentVolume, metadata: {name: %s}, spec: {storageClassName: %s, capacity: {storage: 1Gi},
  accessModes: [ReadWriteOnce], persistentVolumeReclaimPolicy: Delete, claimRef: {namespace: %s, name: %s, uid: %s}, csi: %s}}`,
		pv, a.claims[name].class, a.namespace, name, a.field(name, "{.metadata.uid}"), csi))
	a.await(a.t, a.namespace, "pvc/"+name, "{.status.phase}", "Bound")
}
