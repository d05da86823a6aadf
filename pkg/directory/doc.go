// Package directory defines the reports that storage hosts publish about their pools, and the
// rule by which a node locates a pool from those reports. The server that publishes a host's
// reports is called the host's directory.
//
// Package server publishes the reports with Envoy's discovery protocol, package subscriber receives them on a
// node, and package wire is their encoding. What a node does when a pool has moved belongs in pkg/node/follow.
package directory
