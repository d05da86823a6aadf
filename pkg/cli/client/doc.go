// Package client gives commands access to pools, volumes and hosts. Call is the way to a host, whether the running
// daemon, the hosts of a router or the command's own process answers.
package client
