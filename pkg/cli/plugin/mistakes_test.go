package plugin

import (
	"os"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/version"
)

func TestMistakesGetSuggestions(t *testing.T) {
	w := newWorld(t)
	for line, texts := range map[string][]string{
		"restore":               {"kubectl tarn backup restore ", "kubectl tarn trash restore ", "kubectl tarn rollback "},
		"snapshot":              {"use `kubectl tarn snapshots`"},
		"stauts":                {"use `kubectl tarn status`"},
		"help stauts":           {"use `kubectl tarn status`"},
		"get volumes":           {"kubectl tarn volumes "},
		"-n shop volume --json": {"use `kubectl tarn volumes`"},
		"backup restor --apply": {"use `kubectl tarn backup restore`"},
		"frobnicate":            {"use one of backup, check,", "!help,"},
		"pool frobnicate":       {"use `kubectl tarn pool` with one of status"},
		"clone data s --aply":   {"use --apply"},
		"status --kubconfig=a":  {"use --kubeconfig"},
		"--vresion":             {"use --version"},
		"--frobnicate":          {"unknown flag: --frobnicate: begin with a command"},
		"backup --frobnicate":   {"unknown flag: --frobnicate: add one of the commands"},
		"backup --version":      {"unknown flag: --version"},
		"status --frobnicate":   {"see `kubectl tarn status --help`"},
		"status --json=maybe":   {"it must be true or false"},
		"files list data --at":  {"--at needs a value: use the last backup up to a TIME"},
	} {
		w.expect(line, 1, append(texts, "!storage host", "!config view")...)
	}
	w.expect("pool drain tank --force", 1, "run `tarn pool drain` on the storage host\n")
	w.expect("key save", 1, "run `tarn key` on the storage host, or use `kubectl tarn keys`")
}

func TestVersionFlagNeedsNoCluster(t *testing.T) {
	newWorld(t).expect("--version", 0, "kubectl-tarn "+version.Version+"\n", "!Usage", "!config view")
}

func TestDescribeShowsNoPrefixOfGRPC(t *testing.T) {
	w := newWorld(t)
	const prefix = "rpc error: code = Unavailable desc = "
	w.add("pods/shop/web", "spec: {nodeName: c, volumes: [{persistentVolumeClaim: {claimName: data}}]}, status: {phase: Pending}")
	w.add("nodes//c", `status: {conditions: [{type: Ready, status: "True"}]}`)
	w.add("csinodes//c", "spec: {drivers: [{name: zfs}]}")
	w.add("volumeattachments//a", `spec: {nodeName: c, source: {persistentVolumeName: pv-data}}, status: {attachError: {message: "`+prefix+`no host"}}`)
	w.add("events/shop/e", `involvedObject: {uid: web}, type: Warning, message: "attach: `+prefix+`a\u200bb\U000e0001"`)
	w.expect("describe data", 0, "cannot be attached to node c: no host", "attach: a", "!rpc error")
	w.expect("describe data -o yaml", 0, `message: "attach: a\u200bb\U000E0001"`, "!rpc error")
}

// disconnect replaces kubectl by a program that has the given kubeconfig, and fails with a message for each request.
func (w *world) disconnect(config, message string) {
	script := "#!/bin/sh\ncase \"$*\" in *'config view'*) echo '" + config + "' ;; *) echo '" + message + "' >&2; exit 1 ;; esac\n"
	must(0, os.Remove(w.path("kubectl")))
	must(0, os.WriteFile(w.path("kubectl"), []byte(script), 0o700))
}

func TestMissingClusterIsNotBlamedOnTheClaim(t *testing.T) {
	const refusal = "The connection to the server a:1 was refused - did you specify the right host or port?"
	const prod = `{"current-context": "prod", "contexts": [{"name": "prod"}]}`
	w := newWorld(t)
	for _, c := range []struct{ config, message, want string }{
		{"{}", refusal, "kubectl has no current context: set KUBECONFIG"},
		{prod, refusal, `cannot reach the cluster of context "prod": ` + refusal},
		{prod, "Unable to connect to the server: timeout", `cannot reach the cluster of context "prod": Unable`},
	} {
		w.disconnect(c.config, c.message)
		for _, line := range []string{"status", "describe data", "describe shop/data", "rollback -n shop data s", "backup list pvc/data", "import data"} {
			w.expect(line, 1, c.want, "!data", "!claim")
		}
	}
}
