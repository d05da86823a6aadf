//go:build vm

package lab

import (
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/test/poll"
)

// Enlist joins the second host and the node by tokens from the first host, with a version of Tarn. It starts no daemon for
// good, and changes no configuration, because each machine then has the list in its own file, as the chart's pods do.
// The node's certificate goes to the guest nodeOn, unless that is nil.
func (m *Trio) Enlist(tarn string, nodeOn *Guest) {
	m.T.Helper()
	const settings = " --config /run/enlist.yaml"
	m.Storage.Write("/run/enlist.yaml", "mode: controller", "protocols: nfs", "hosts:",
		"- {name: "+m.Storage.Name+", address: "+StorageAddress+", pools: [{name: absent}]}",
		"- {name: "+m.Standby.Name+", address: "+SecondAddress+", pools: [{name: absent}]}")
	StartProgram(m.Storage, tarn, strings.Fields(settings)...)
	join := func(g *Guest, machine string) {
		var token string
		poll.Retry(m.T, "an invitation", func() (err error) {
			token, err = m.Storage.Try(tarn + " machines invite " + machine + settings)
			return err
		})
		g.Sh(tarn + " join --start=false --config /run/joined.yaml " + token + "; rm /run/joined.yaml /var/lib/tarn/shared.yaml; sync")
	}
	join(m.Standby, m.Standby.Name)
	if nodeOn != nil {
		join(nodeOn, "node-1 --role node --at "+map[*Guest]string{m.Node: NodeAddress, m.Storage: StorageAddress}[nodeOn]+":9812")
	}
	StopDaemon(m.Storage, "TERM")
}

// InviteNode joins the node, and starts the workload there.
func (c *Cluster) InviteNode(holder *Guest) {
	c.Follow(holder, "machines.md#invite-a-node", 0)
	c.StartWriterProgram()
}

// InviteNodeToRouter joins the node by a token from the router.
func (c *Cluster) InviteNodeToRouter() {
	c.Enter(c.Node, "TARN_CONFIG=/run/router.yaml "+c.Lines("machines.md#invite-a-node", 0)[0])
}

// Worker is a further node. It shares a guest with another daemon, because a network has only three guests.
type Worker struct {
	*Guest
	id, dir string
}

// JoinWorker joins a worker, and does not start it.
func (c *Cluster) JoinWorker(holder, on *Guest, name string) Worker {
	w := Worker{on, name + "@" + c.AddressOf(on), "/run/" + name}
	on.Write(w.dir+".yaml", "stateDir: "+w.dir, "runDir: "+w.dir+"/run", "endpoint: "+w.endpoint())
	token := holder.Sh("tarn machines invite " + name + " --role node --at " + c.AddressOf(on) + ":9812")
	on.Sh(w.Tarn("join --start=false " + token))
	return w
}

// Tarn returns a command line with the worker's settings.
func (w Worker) Tarn(args string) string { return "tarn " + args + " --config " + w.dir + ".yaml" }

func (w Worker) endpoint() string { return "unix://" + w.dir + "/csi.sock" }

// Serve starts the worker's daemon, and waits until it is ready.
func (w Worker) Serve() {
	w.Sh("systemctl start iscsid; systemd-run " + w.Tarn("serve"))
	WaitReady(w.T, w.Guest, w.endpoint())
}

// Publication returns the call that publishes a volume to the worker.
func (w Worker) Publication(v *Volume) (method, request string) {
	return "csi.v1.Controller/ControllerPublishVolume", fmt.Sprintf(`{"volume_id":%q,"node_id":%q,"volume_capability":%s}`, v.ID, w.id, Capability)
}

// Stage mounts a volume, and returns the path of a file in it.
func (w Worker) Stage(v *Volume) string {
	w.Sh("mkdir -p /mnt/" + v.Name + "/staging")
	method, request := v.Stage()
	w.CallAt(w.endpoint(), method, request)
	return "/mnt/" + v.Name + "/staging/log"
}

// CreateFor creates a volume on the active host, and publishes it to a worker.
func (c *Cluster) CreateFor(w Worker, protocol string) *Volume {
	return (&Pair{T: c.T, NodeID: w.id}).CreateOn(&Volume{On: c.Storage, Name: "stolen-" + protocol}, protocol)
}
