//go:build vm

package lab

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
)

// These are a machine's configuration file, and lines for it.
const (
	ConfigFile  = "/etc/tarn/tarn.yaml"
	HTTPSetting = "httpAddress: 9805"
	KMSSetting  = "kms: [{name: local, endpoint: /run/tarn/kms.sock, timeout: 30s}]"
)

// KMSKeyFile has the keys of a KMS provider that runs without systemd.
const KMSKeyFile = "/var/lib/tarn/kms.keys"

// StartKMS is a script that starts Tarn's KMS provider with a new key.
const StartKMS = "tarn kms rotate --key-file /etc/tarn/kms.keys; systemctl enable --now tarn-kms\n"

// StartDaemon starts Tarn and waits until it answers.
func StartDaemon(g *Guest, flags ...string) {
	g.T.Helper()
	StartProgram(g, "bin/tarn", flags...)
}

// StartProgram is like StartDaemon, for another version of Tarn.
func StartProgram(g *Guest, tarn string, flags ...string) {
	g.T.Helper()
	g.Start(append([]string{"bash", "-c", `echo $$ >/run/tarn.pid; exec "$0" serve "$@"`, tarn}, flags...)...)
	g.Call("csi.v1.Identity/GetPluginInfo", "{}")
}

// StopDaemon signals the process of StartDaemon, and waits for its end.
func StopDaemon(g *Guest, signal string) {
	g.T.Helper()
	g.Sh("pid=$(</run/tarn.pid); kill -" + signal + " $pid; tail --pid $pid -s 0.1 -f /dev/null")
}

// WaitReady waits until the daemon at an endpoint, or at the usual one, is ready.
func WaitReady(t *testing.T, g *Guest, endpoint string) {
	t.Helper()
	poll.Retry(t, "the daemon of "+g.Name, func() error {
		_, err := g.TryCall(endpoint, 20*time.Second, "csi.v0.Identity/Probe", "{}")
		return err
	})
}

// DirectNode has the flags of a node without a list of hosts. FollowingNode adds the list.
const (
	DirectNode    = "--mode node --node-name node-1 --address " + StorageAddress
	FollowingNode = DirectNode + " --config " + nodeList
	nodeList      = "/var/lib/tarn/hosts.yaml"
)

// StartNode starts the node's daemon, with DiskProtocol enabled.
func (m *Trio) StartNode(flags string) {
	m.T.Helper()
	if DiskProtocol == "nvme" {
		flags += " --protocols " + realdaemon.AllProtocols
	}
	StartDaemon(m.Node, strings.Fields(flags)...)
}

// RestartNode restarts the node's daemon with other flags.
func (m *Trio) RestartNode(flags string) {
	StopDaemon(m.Node, "TERM")
	m.StartNode(flags)
}
