// Package nodeloss tests how pods leave a lost node. `make node-loss` runs it.
//
// The API server, the controller manager, the scheduler and csi-attacher are real, and keep their default timings.
// The routers are real processes with the chart's rights. The storage host has a fake pool, and the kubelets are
// simulated, so the test needs no guest.
package nodeloss
