//go:build vm

package failover

import (
	"github.com/tarn-csi/tarn/test/lab"
	"github.com/tarn-csi/tarn/test/poll"
)

// cluster adds this package's scenarios to the machines.
type cluster struct{ *lab.FailoverCluster }

// play sets up the cluster, starts the writers, and runs the scenarios.
func (c *cluster) play(setUp func(), scenarios ...lab.Scenario) {
	c.PlayScenarios(func() {
		setUp()
		c.InviteNode(c.Second)
		c.UseVolumes()
	}, scenarios...)
}

// activateFirst gives the pool to the host that has created the CA and has the list.
func (c *cluster) activateFirst() {
	c.T.Helper()
	if c.Storage != c.First {
		c.Move()
	}
}

func (c *cluster) reboot(g *lab.Guest) {
	c.T.Helper()
	g.Sh(lab.StandIns + "reboot")
	c.awaitReset(g)
	c.Rejoin(g)
}

// awaitReset waits until a host has reset itself, which ends the guest.
func (c *cluster) awaitReset(g *lab.Guest) {
	c.T.Helper()
	poll.Within(lab.Patience).Until(c.T, "the reset of "+g.Name, func() bool {
		_, err := g.Try("sleep 60")
		return err != nil
	})
	g.Kill()
}
