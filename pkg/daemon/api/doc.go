// Package api defines the calls from commands to a running daemon: their sockets, names and types,
// and the controller's handlers. Package admin is the transport.
//
// A command can be newer than the daemon, so the names of calls and JSON fields must not change.
package api
