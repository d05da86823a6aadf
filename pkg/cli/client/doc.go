// Package client gives commands access to pools, volumes and hosts. It calls the running daemon, or
// opens the pools in the command's own process.
package client
