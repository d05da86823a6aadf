package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

// world is a computer whose only kubectl is the fake. Its cluster has a router, two controllers and a claim.
type world struct {
	cluster
	t                *testing.T
	dir, input, zone string
	// env has further variables of the plugin.
	env []string
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: t.TempDir(), cluster: cluster{Objects: map[string]map[string]any{}, Replies: map[string]reply{}}}
	for _, name := range []string{"kubectl-tarn", "kubectl_complete-tarn", "kubectl", "tarn"} {
		must(0, os.Symlink(must(os.Executable()), w.path(name)))
	}
	w.add("clusterrolebindings//tarn", "subjects: [{kind: ServiceAccount, name: tarn-router, namespace: tarn}, {kind: ServiceAccount, name: ci, namespace: blog}]")
	w.add("namespaces//shop", "")
	w.add("storageclasses//nfs", "provisioner: zfs")
	for _, name := range []string{"tarn/router-a", "tarn/controller-a", "tarn/controller-b", "tarn/node-c", "blog/router-0"} {
		w.addPod(name, "zfs")
	}
	w.addClaim("data", "zfs")
	return w
}

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

func (w *world) add(key, fields string) {
	parts := strings.Split(key, "/")
	component, _, _ := strings.Cut(parts[2], "-")
	var object map[string]any
	must(0, yaml.Unmarshal(fmt.Appendf(nil, "{metadata: {namespace: %q, name: %q, uid: %[2]q, labels: {app.kubernetes.io/component: %[3]q}}, %s}", parts[1], parts[2], component, fields), &object))
	w.Objects[key] = object
}

func (w *world) addPod(name, driver string) {
	w.add("pods/"+name, fmt.Sprintf("spec: {nodeName: %q, containers: [{name: tarn, env: [{name: DRIVER_NAME, value: %s}, {name: TARN_DRIVER_NAME, value: $(DRIVER_NAME)}]}]}, "+
		"status: {containerStatuses: [{name: tarn, state: {running: {}}}]}", name[len(name)-1:], driver))
}

func (w *world) addClaim(name, driver string) {
	w.add("persistentvolumeclaims/shop/"+name, "spec: {storageClassName: nfs, volumeName: pv-"+name+"}, status: {phase: Bound}")
	w.add("persistentvolumes//pv-"+name, fmt.Sprintf("spec: {claimRef: {namespace: shop, name: %s, uid: %[1]s}, csi: {driver: %s, volumeHandle: tank/pv-%[1]s}}", name, driver))
}

func (w *world) command(program, line string) *exec.Cmd {
	must(0, os.WriteFile(w.path("cluster"), must(json.Marshal(w.cluster)), 0o600))
	must(0, os.WriteFile(w.path("log"), nil, 0o600))
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	w.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, w.path(program), strings.Fields(line)...)
	cmd.Dir, cmd.Stdin, cmd.Env = w.dir, strings.NewReader(w.input), []string{"PATH=" + w.dir, "TZ=" + w.zone, "GORACE=atexit_sleep_ms=0"}
	cmd.Env = append(cmd.Env, w.env...)
	return cmd
}

// expect runs the plugin, and looks for texts in its output and the fakes' log. A text after "!" must be absent.
func (w *world) expect(line string, status int, texts ...string) {
	w.t.Helper()
	cmd := w.command("kubectl-tarn", line)
	out, err := cmd.CombinedOutput()
	all := string(out) + string(must(os.ReadFile(w.path("log"))))
	isRight := cmd.ProcessState.ExitCode() == status
	for _, text := range texts {
		text, isAbsent := strings.CutPrefix(text, "!")
		isRight = isRight && strings.Contains(all, text) != isAbsent
	}
	if !isRight {
		w.t.Errorf("%s: want status %d and %q, got %v:\n%s", line, status, texts, err, all)
	}
	w.Objects = nil // Unmarshal would keep the deleted objects
	must(0, json.Unmarshal(must(os.ReadFile(w.path("cluster"))), &w.cluster))
}
