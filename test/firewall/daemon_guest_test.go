//go:build guest

package firewall

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestDaemonKeepsTheRulesUntilTheyAreDisabled(t *testing.T) {
	createNetwork(t)
	dir := t.TempDir()
	var file string
	tarn := func(command string) *exec.Cmd {
		return exec.CommandContext(t.Context(), "ip", "netns", "exec", node, "../../bin/tarn", command, "--config", file)
	}
	serve := func(isolation string) (stop func()) {
		file = script(t, "mode: node", "protocols: nfs", "portalHints: 192.0.2.10", "stateDir: "+dir, "runDir: "+dir, "endpoint: "+dir+"/csi.sock", isolation)
		daemon := tarn("serve")
		daemon.Stderr = t.Output()
		must(t, daemon.Start())
		ended := sync.OnceValue(daemon.Wait)
		t.Cleanup(func() { ended() })
		poll.Retry(t, "the daemon listens", func() error { _, err := os.Stat(dir + "/csi.sock"); return err })
		return func() { must(t, daemon.Process.Signal(syscall.SIGTERM)); must(t, ended()) }
	}
	hasRule := func(host string) func() bool {
		return func() bool { return strings.Contains(nft(t, node, "list ruleset"), host+" goto sources") }
	}
	wantInCheck := func(texts ...string) {
		t.Helper()
		poll.Until(t, "tarn check prints "+texts[0], func() bool {
			out, _ := tarn("check").Output() // other checks may fail
			return !slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(strings.Join(strings.Fields(string(out)), " "), s) })
		})
	}

	must(t, os.Mkdir(dir+"/node", 0o700))
	must(t, stagerecord.Store{Dir: dir + "/node"}.SaveStage(&stagerecord.Stage{
		VolumeID: "tank/old", StagingPath: dir + "/old", Protocol: "nfs", Target: attach.Target{Server: "2001:db8::10", Share: "/old"},
	}))
	ip(t, node, "link add bpfin.cali type veth peer name bpfout.cali")
	stop := serve("isolation: {allow: 198.51.100.9}")
	wantClosed(t, pod, nfs, nfs6, iscsi)
	wantInCheck("FAIL pod isolation Calico", "opens all NFS volumes of this node to [198.51.100.9/32]")

	conn, err := grpc.NewClient("unix://"+dir+"/csi.sock", grpc.WithTransportCredentials(insecure.NewCredentials()))
	must(t, err)
	defer conn.Close()
	// The staging path is a file, so the call ends before the mount.
	_, err = csi.NewNodeClient(conn).NodeStageVolume(t.Context(), &csi.NodeStageVolumeRequest{
		VolumeId: "tank/new", StagingTargetPath: file, PublishContext: map[string]string{"protocol": "nfs", "server": "192.0.2.11", "share": "/new"},
		VolumeCapability: &csi.VolumeCapability{
			AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
			AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER},
		},
	})
	if t.Log(err); !hasRule("192.0.2.11")() {
		t.Fatal("the server of a new volume has no rule")
	}

	nft(t, node, "flush ruleset", networkPlugin)
	poll.Until(t, "the rules are back", hasRule("192.0.2.11"))
	stop()
	wantClosed(t, pod, nfs, nfs6, "192.0.2.11:2049")

	// A reboot clears the rules and the marker. tarn-isolation.service then runs before any pod.
	boot := func() {
		nft(t, node, "flush ruleset", networkPlugin)
		must(t, os.RemoveAll(dir+"/tarn-pods-io.github.tarn-csi"))
		wantOpen(t, pod, nfs)
		realhost.Sh(t, "ip", "netns", "exec", node, "../../bin/tarn", "restore-isolation", dir)
	}
	before := nft(t, node, "list table inet tarn-pods-io.github.tarn-csi")
	boot()
	wantClosed(t, pod, nfs, nfs6, "192.0.2.11:2049")
	if after := nft(t, node, "list table inet tarn-pods-io.github.tarn-csi"); after != before {
		t.Errorf("the rules were\n%s\nand after a boot are\n%s", before, after)
	}

	stop = serve("isolation: {enabled: false}")
	wantOpen(t, pod, nfs, nfs6)
	boot()
	wantOpen(t, pod, nfs)
	wantInCheck("WARN pod isolation disabled")
	stop()
}
