//go:build vm

package lab

import "fmt"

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
