package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

const (
	sharedDisks  = "pool: tank\nsharedDisks: true\nhosts: [{name: a, address: 192.0.2.10}, {name: b, address: 192.0.2.11}]\nwitness: 192.0.2.12"
	rootMount    = "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n"
	drbdSettings = "net {\n  protocol  C;\n}\ndisk {\n  fencing  resource-and-stonith;\n}\nhandlers {\n  fence-peer  \"tarn ha fence-peer\";\n  unfence-peer  x;\n}\n"
	votes        = "Expected votes:   3\nTotal votes:      3\n    Nodeid      Votes    Qdevice Name\n         1          1    A,V,NMW a (local)\n         0          1            Qdevice\n"
)

var clusterFiles = files{
	"etc/tarn/ha.yaml": fakeha.Description, "etc/default/sbd": "#SBD_WATCHDOG_TIMEOUT=1\nSBD_WATCHDOG_TIMEOUT=15\n",
	"proc/drbd": fakeha.Proc(fakeha.Standby), "proc/sys/kernel/hostname": "a\n", "proc/9/stat": stat("sbd", "S", "1"),
	"proc/self/mountinfo": rootMount, "etc/zfs/zpool.cache": "\x00\x00\x00\x05tank2\x00\x00\x00\x0c/dev/tank-01",
}

func properties(selfFence, fence string) toolResult {
	return toolResult{out: fmt.Sprintf(`<crm_config><cluster_property_set><nvpair name="stonith-watchdog-timeout" value=%q/><nvpair name="stonith-timeout" value=%q/></cluster_property_set></crm_config>`, selfFence, fence)}
}

func clusterState(p fakeha.Pacemaker) toolResult { return toolResult{out: string(p.XML())} }

func newClusterChecker(t *testing.T, f files, changed tools) *Checker {
	all := tools{
		"crm_mon": clusterState(fakeha.Pacemaker{Active: "b"}), "cibadmin": properties("30", "1min"), "drbdadm dump tank": {out: drbdSettings},
		"corosync-cmapctl": {out: "quorum.device.sync_timeout (u32) = 10000\nquorum.device.timeout (u32) = 5000\n"}, "corosync-quorumtool": {out: votes},
	}
	maps.Copy(all, changed)
	c := newTestChecker(t, clusterFiles.with(f), all)
	c.cfg.Hosts = config.Hosts{{Name: "a"}}
	c.checkCache = func(string) error {
		if c.host.exists("volatile") {
			return errors.New("the cache is on")
		}
		return nil
	}
	return c
}

func failoverFindings(t *testing.T, c *Checker) (list []Finding) {
	for _, p := range c.failoverProbes() {
		list = append(list, collect(t, p.do)...)
	}
	return list
}

func TestASafeClusterPassesAndOtherHostsSeeNothing(t *testing.T) {
	c := newClusterChecker(t, nil, nil)
	if list := failoverFindings(t, c); len(list) != 9 || Worst(list) != OK {
		t.Errorf("got %v", list)
	}
	want(t, nfsChecks{c}.refused("portal"), OK, "standby")
	if err := os.Remove(c.host.path("etc/tarn/ha.yaml")); err != nil || len(c.failoverProbes()) > 0 || c.nfsStandsBy() {
		t.Errorf("a host without the file has checks of high availability: %v", err)
	}
}

func TestEveryUnsafeStateOfAClusterIsFound(t *testing.T) {
	type state = fakeha.Pacemaker
	drbd := func(old, changed string) tools {
		return tools{"drbdadm dump tank": {out: strings.Replace(drbdSettings, old, changed, 1)}}
	}
	for _, r := range []row{
		{"ha", files{"etc/tarn/ha.yaml": "pool: tank"}, nil, Fail, []string{"exactly two"}},
		{"ha cluster", nil, tools{"crm_mon": {err: errors.New("not connected")}}, Fail, []string{"not connected"}},
		{"ha cluster", nil, tools{"crm_mon": clusterState(state{NoQuorum: true})}, Fail, []string{"no quorum"}},
		{"ha cluster", nil, tools{"crm_mon": clusterState(state{Banned: "a"})}, Warn, []string{"cli-ban"}},
		{"ha fencing", nil, tools{"crm_mon": clusterState(state{NoFencing: true})}, Fail, []string{"stonith-enabled"}},
		{"ha fencing", nil, tools{"crm_mon": {out: strings.Replace(clusterState(state{}).out, `"stop"`, `"ignore"`, 1)}}, Fail, []string{"no-quorum-policy"}},
		{"ha fencing", nil, tools{"cibadmin": properties("0", "60")}, Fail, []string{"neither"}},
		{"ha fencing", nil, tools{"cibadmin": properties("0", "60"), "crm_mon": clusterState(state{FenceDevice: true})}, OK, []string{"fence device"}},
		{"ha fencing", files{"proc/9/stat": ""}, nil, Fail, []string{"SBD does not run"}},
		{"ha fencing", files{"sys/class/watchdog/watchdog0/identity": "Software Watchdog\n"}, nil, Warn, []string{"softdog"}},
		{"ha timeouts", nil, tools{"cibadmin": properties("120s", "")}, Fail, []string{"stonith-timeout (1m0s) must be longer than stonith-watchdog-timeout (2m0s)"}},
		{"ha timeouts", nil, tools{"cibadmin": properties("15", "60")}, Fail, []string{"than SBD_WATCHDOG_TIMEOUT"}},
		{"ha timeouts", nil, tools{"corosync-cmapctl": {}}, Fail, []string{"than its sync_timeout (30s)"}},
		{"ha witness", nil, tools{"corosync-quorumtool": {out: "Expected votes:   2\n"}}, Fail, []string{"only 2 votes"}},
		{"ha witness", nil, tools{"corosync-quorumtool": {out: strings.Replace(votes, "1            Qdevice", "0            Qdevice (votes 1)", 1)}}, Fail, []string{"no vote"}},
		{"ha replication", nil, drbd("  C;", " A;"), Fail, []string{"protocol C"}},
		{"ha replication", nil, drbd("resource-and-stonith", "resource-only"), Fail, []string{"stale copy"}},
		{"ha replication", nil, drbd("  fence-peer ", "  other "), Fail, []string{"stale copy"}},
		{"ha replication", nil, drbd("net {", "net {\n allow-two-primaries yes;"), Fail, []string{"two primaries"}},
		{"ha copies", files{"proc/drbd": fakeha.Proc(fakeha.Alone)}, nil, Warn, []string{"b: outdated"}},
		{"ha copies", files{"proc/drbd": fakeha.Proc(fakeha.BootedAlone)}, nil, Fail, []string{"may lack writes"}},
		{"ha copies", files{"proc/drbd": fakeha.Proc(fakeha.SplitBrain)}, nil, Fail, []string{"Split-Brain"}},
		{"ha copies", files{"proc/spl/kstat/zfs/tank/state": "ONLINE"}, nil, Fail, []string{"without DRBD"}},
		{"ha caches", files{"volatile": "1"}, nil, Warn, []string{"tarn ha setup"}},
		{"ha witness", nil, tools{"corosync-quorumtool": {out: votes + "         2          1         NR b\n"}}, Warn, []string{"b lacks the vote"}},
		{"ha witness", nil, tools{"corosync-quorumtool": {out: votes + "         2          1   A,NV,NMW b\n"}}, Warn, []string{"b lacks the vote"}},
		{"ha fencing", nil, tools{"cibadmin": properties("0", "60"), "crm_mon": clusterState(state{BrokenFenceDevice: true})}, Fail, []string{"pdu is stopped"}},
		{"ha fencing", files{"etc/tarn/ha.yaml": sharedDisks, "proc/cpuinfo": "flags : fpu hypervisor\n"}, nil, Warn, []string{"paused virtual machine"}},
		{"ha boot", files{"etc/zfs/zpool.cache": "\x00\x00\x00\x04tank"}, nil, Fail, []string{"cachefile=none"}},
		{"ha boot", files{"etc/systemd/system/zfs-import.target.wants/zfs-import-scan.service": ""}, nil, Fail, []string{"disable zfs-import-scan"}},
		{"ha keys", files{"proc/self/mountinfo": rootMount + "30 20 0:40 / /var/lib/tarn rw - zfs tank/state rw\n"}, nil, Fail, []string{"master.key is stored in pool tank"}},
	} {
		want(t, named(t, failoverFindings(t, newClusterChecker(t, r.files, r.tools)), r.name), r.want, r.words...)
	}
}

func TestKeysThatAFailoverCannotReach(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	process := fmt.Sprint("proc/", os.Getpid())
	provider := files{process + "/cmdline": "tarn\x00kms\x00serve\x00--key-file=/srv/keys/kms.keys\x00"}
	for _, r := range []row{
		{"", provider, nil, OK, nil},
		{"", provider.with(files{"proc/self/mountinfo": rootMount + "30 20 0:40 / /srv rw - zfs tank/srv rw\n"}), nil, Fail, []string{"kms.keys is stored in pool"}},
		{"", provider.with(files{process + "/cgroup": "0::/kubepods.slice/a"}), nil, Fail, []string{"runs in a pod"}},
		{"", files{process + "/cmdline": "vault-kms\x00"}, nil, Warn, []string{"cannot tell"}},
	} {
		c := newClusterChecker(t, r.files, nil)
		c.cfg.KMS = []config.KMS{{Name: "local", Endpoint: socket}}
		c.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		want(t, c.independentKeys(t.Context(), "tank"), r.want, r.words...)
	}
	c := newClusterChecker(t, nil, nil)
	c.cfg.MasterKeySecret = "key"
	want(t, c.independentKeys(t.Context(), "tank"), Fail, "Kubernetes")
	c.cfg.Pools = slices.Concat(c.cfg.Pools, []config.Pool{{CHAP: volume.CHAPSecrets}})
	want(t, c.independentKeys(t.Context(), "tank"), Fail, "chap: derived")
}
