// Package nodeloss moves the pods of a lost node, by shutting that node out at the storage first.
// docs/development/node-loss.md explains the design.
//
// A [Mover] watches the Nodes and the driver's VolumeAttachments. It detects nothing by itself: a node is lost while
// Kubernetes gives it the taint unreachable:NoExecute. For each such node, a pass reads the pods and asks the storage
// hosts, which gives a [scene]. The scene alone decides the next steps, so the package stores nothing.
//
// Every Mover reports the claims that wait, but only the elected one changes objects. An election is no fence, so each
// change has a precondition, and is safe if two Movers make it.
package nodeloss
