// Package lab runs tests on several virtual machines, which it controls from outside. The tests are in test/system.
// All other files need the build tag vm.
//
// Each type builds on the one before it:
//   - Guest is one machine.
//   - Pair is a storage host and a node.
//   - Trio adds a second host, and a program on the node that writes records.
//   - Workload adds volumes, and the checks that their writers were not disturbed.
//   - Cluster adds packages, scenarios and the manual's commands.
//   - FailoverCluster and ReplicaCluster are clusters with Pacemaker, and with separate disks.
//
// A change here discards the qualification's results of all subjects. So a scenario stays with its
// subject until a second subject needs it.
package lab
