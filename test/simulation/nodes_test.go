package simulation

import (
	"cmp"
	"slices"

	errkind "github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// This file runs pods on two nodes, and follows "A node is lost" in docs/troubleshooting.md.

var (
	nodes     = []string{rig.NodeA, rig.NodeB}
	otherNode = map[string]string{rig.NodeA: rig.NodeB, rig.NodeB: rig.NodeA}
)

// pod is a writer with one publication.
type pod struct {
	claim      *claim
	node, uuid string
	// identity is the one that the host has granted at the pod's start. The node never gets another one for this mount.
	identity identity
	// isCutOff is true while the node cannot reach the hosts. hasEnded is true once the pod must never write again.
	isCutOff, hasEnded bool
}

// podOf returns nil unless the claim has a pod.
func (s *site) podOf(c *claim) *pod {
	if !s.exists(c) {
		return nil
	}
	return s.cluster.claims[c.name].pod
}

func (s *site) startPod(c *claim) {
	id := s.cluster.volumeOf(c.name)
	p := &pod{claim: c, node: cmp.Or(c.node, rig.NodeA)}
	s.reconnect(p.node) // only a node that is back gets pods
	s.must(s.retried(func() error {
		req := rig.To(volume.Volume{ID: id}, p.node)
		req.Cluster, req.Claim = s.binder.PlainOrder(s.ctx()).Cluster, "shop/"+c.name
		_, err := s.hostOf(id).Publish(s.ctx(), req)
		return err
	}))
	d, writers := s.volumeOf(c), s.writersOf(id)
	s.require(len(writers) > 0, lostAccess, "the host admits no writer of %s", c.name)
	s.require(len(writers) == 1, twoWriters, "the host admits %+v to %s", writers, c.name)
	p.uuid, p.identity = d.UUID, writers[0]
	s.cluster.claims[c.name].pod = p
	s.retryLostWrites()
	s.require(d.data == c.data, wrongData, "a pod reads %q from %s instead of %q", d.data, c.name, c.data)
	sync, _ := d.Dataset.Value("sync")
	s.require(d.DatasetKind() != volume.Disk || sync == "always", unsafeDisk, "%s has sync=%s", c.name, sync)
}

// stopPod ends the publication, also if the node cannot unmount. The next pod then avoids that node.
func (s *site) stopPod(c *claim) {
	p, id := s.podOf(c), s.cluster.volumeOf(c.name)
	if p == nil {
		return
	}
	s.must(s.retried(func() error { return errkind.IgnoreNotFound(s.hostOf(id).Unpublish(s.ctx(), id, p.node)) }))
	s.endPods(func(lost *pod) bool { return lost == p })
	s.cluster.claims[c.name].pod = nil
	if p.isCutOff {
		c.node = otherNode[p.node]
	}
}

// endPods notes that some of the lost pods have lost their volume. What the hosts have granted them so far was right.
func (s *site) endPods(matches func(*pod) bool) {
	s.retryLostWrites()
	for _, p := range s.lostPods {
		p.hasEnded = p.hasEnded || matches(p)
	}
}

// writersOf returns the identities that a volume's host admits.
func (s *site) writersOf(id string) (list []identity) {
	for _, k := range s.hostOf(id).servers {
		list = append(list, k.admitted(id)...)
	}
	return list
}

// connectedPod gives the claim a pod that can write. A pod whose publication continues must have kept its access.
func (s *site) connectedPod(c *claim) {
	if hasCutOffPod(s, c) {
		s.stopPod(c)
	}
	if s.podOf(c) == nil {
		s.startPod(c)
	}
	p, writers := s.podOf(c), s.writersOf(s.cluster.volumeOf(c.name))
	s.require(slices.Contains(writers, p.identity), lostAccess, "the pod of %s has %+v, but the host admits %+v", c.name, p.identity, writers)
}

// cutOff leaves a pod with data that its node retries to write for the rest of the story.
func (s *site) cutOff(c *claim) {
	s.connectedPod(c)
	p := s.podOf(c)
	p.isCutOff = true
	if !slices.Contains(s.lostPods, p) {
		s.lostPods = append(s.lostPods, p)
	}
}

func (s *site) reconnect(node string) {
	s.retryLostWrites() // a node that was away has missed the grants so far
	for _, p := range s.lostPods {
		p.isCutOff = p.isCutOff && p.node != node
	}
}

func (s *site) reconnectAll() {
	for _, node := range nodes {
		s.reconnect(node)
	}
}

// moveBack starts the claim's pod on the node that has lost it last.
func (s *site) moveBack(c *claim) {
	s.stopPod(c)
	c.node = s.lastLostPod(c).node
	s.startPod(c)
}

// lastLostPod returns nil if no pod of the claim has been cut off.
func (s *site) lastLostPod(c *claim) *pod {
	for _, p := range slices.Backward(s.lostPods) {
		if p.claim == c {
			return p
		}
	}
	return nil
}

// retryLostWrites lets each returned node try its old identities at all hosts.
func (s *site) retryLostWrites() {
	var admitted []identity
	for _, h := range s.allHosts() {
		for _, k := range h.servers {
			admitted = append(admitted, k.takeAdmitted()...)
		}
	}
	for _, p := range s.lostPods {
		if p.hasEnded && !p.isCutOff {
			s.require(!slices.Contains(admitted, p.identity), twoWriters, "a lost pod of %s writes as %+v, although its publication has ended", p.claim.name, p.identity)
		}
	}
}

func hasCutOffPod(s *site, c *claim) bool { return s.podOf(c) != nil && s.podOf(c).isCutOff }

func hasLostPod(s *site, c *claim) bool { return s.lastLostPod(c) != nil }

func hasCutOffNode(s *site, _ *claim) bool {
	return slices.ContainsFunc(s.lostPods, func(p *pod) bool { return p.isCutOff })
}
