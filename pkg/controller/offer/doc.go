// Package offer supplies the facts that a router needs to choose a pool, beyond those in CSI. It also
// records the zone that the router gives a pool. It creates no volumes.
//
// The package caches the recorded zones, and takes no lock.
package offer
