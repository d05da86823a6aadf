package plugin

import (
	"strings"
	"syscall"
	"testing"
)

func TestMissingRightsAreNamed(t *testing.T) {
	w := newWorld(t)
	w.Forbidden = "exec"
	w.expect("status", 1, "no right to exec")
	w.expect("describe data", 1, "no right to exec", "Verdict:")
	w.Forbidden = "get pods"
	w.expect("status", 1, "no right to list pods")
}

func TestGuessedInstallationIsOnlyInspected(t *testing.T) {
	w := newWorld(t)
	w.Forbidden = "clusterrolebindings"
	w.expect("status", 0, "ran router-a", "!Forbidden")
	for _, line := range []string{"keys restore", "keys save", "clone data s", "volumes --pv-yaml", "ui"} {
		w.expect(line, 1, "cannot verify", "! exec ")
	}
	w.expect("keys restore --tarn-namespace tarn", 0, "ran router-a")
}

func TestClaimChoosesAmongInstallations(t *testing.T) {
	w := newWorld(t)
	w.addPod("tarn/controller-z", "second")
	w.addClaim("disk", "second")
	w.expect("status", 1, "--driver second", "!ran ")
	w.expect("status --driver second", 0, "ran controller-z")
	w.expect("backup list disk", 0, "ran controller-z")
	w.expect("rollback disk s --driver zfs", 1, "another driver", "!ran ")
}

func TestPodIsFoundWithoutARouter(t *testing.T) {
	w := newWorld(t)
	delete(w.Objects, "pods/tarn/router-a")
	w.Replies["b: volumes"] = reply{Out: []byte(`[{"id": "tank/pv-data"}]`)}
	w.expect("status", 0, "ran controller-b: status")
	w.Replies["a: volumes"] = reply{Out: []byte(`[{"id": "fast/x"}]`)}
	w.expect("rollback data s", 0, "ran controller-b: rollback")
	w.expect("trash list", 1, "--controller with one of a, b")
	w.Replies["a: trash list"] = reply{Out: []byte(`[{"id": "fast/x", "owner": {"namespace": "shop", "claim": "gone"}}]`)}
	w.expect("trash empty gone", 1, "pass --controller", "!: trash empty")
	w.expect("backup forget tank/pv-data", 1, "pass --controller", "!: backup forget")
	w.expect("status --controller a", 0, "ran controller-a: status")
	delete(w.Objects, "pods/tarn/controller-a")
	delete(w.Objects, "pods/tarn/controller-b")
	w.expect("rollback data a;b", 1, "\n  tarn rollback tank/pv-data 'a;b'\n")
	w.expect("check --node c", 0, "ran node-c: check\n")
}

func TestOnlyAConfirmationReadsTheInput(t *testing.T) {
	w := newWorld(t)
	w.input = "yes\n"
	w.expect("recover", 0, `input "yes\n"`)
	w.expect("volumes", 0, `input ""`)
}

func TestInterruptedRestoreExplainsHowToResume(t *testing.T) {
	w := newWorld(t)
	w.Replies["restore"] = reply{Out: []byte("."), Hangs: true, Status: 5}
	// A terminal signals the whole process group, and a supervisor only the plugin.
	for _, sign := range []int{-1, 1} {
		var messages strings.Builder
		cmd := w.command("kubectl-tarn", "backup restore data")
		cmd.Stderr, cmd.SysProcAttr = &messages, &syscall.SysProcAttr{Setpgid: true}
		out := must(cmd.StdoutPipe())
		must(0, cmd.Start())
		must(out.Read(make([]byte, 1)))
		must(0, syscall.Kill(sign*cmd.Process.Pid, syscall.SIGINT))
		if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 5 || !strings.Contains(messages.String(), "--cancel") {
			t.Errorf("%v: %s", err, &messages)
		}
	}
	w.IsBroken = true
	w.expect("backup restore data", 1, "was lost", "--cancel")
	w.expect("ui", 1, "was lost")
}

func TestDescribeJoinsBothParts(t *testing.T) {
	w := newWorld(t)
	w.add("pods/shop/web", "spec: {nodeName: c, volumes: [{persistentVolumeClaim: {claimName: data}}]}, status: {phase: Pending}")
	w.add("nodes//c", `status: {conditions: [{type: Ready, status: "True"}]}`)
	w.add("csinodes//c", "spec: {drivers: [{name: zfs}]}")
	w.add("volumeattachments//a", "spec: {nodeName: c, source: {persistentVolumeName: pv-data}}, status: {attached: true}")
	w.add("events/shop/e", `involvedObject: {uid: web}, type: Warning, eventTime: null, message: "bad\e[2J\nx"`)
	w.Replies["describe"] = reply{Out: []byte(`{"sizeBytes": 1073741824000}`)}
	w.expect("describe data", 0, `not started on node c: bad\u001b[2J x`, "!\x1b", ": describe tank/pv-data")
	w.expect("describe data -o yaml", 0, "phase: Bound", "sizeBytes: 1073741824000", "!\x1b")
	w.add("persistentvolumeclaims/shop/new", "spec: {storageClassName: typo}, status: {phase: Pending}")
	w.expect("describe new", 0, "typo does not exist", ": describe shop/new")
	w.Replies["describe"] = reply{Err: "host a does not answer", Status: 1}
	w.expect("describe new", 0, "typo does not exist", "host a does not answer")
}
