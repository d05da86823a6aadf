// Package api declares the calls of commands, with their sockets, names and types, and has the handlers of a storage
// host. Package admin is the transport.
//
// Each call has one declaration and one handler. routerCalls lists the calls that a router may make, and aliases has
// the further names that version 0.6.0 uses.
//
// A command or a router can be newer or older than a daemon, so the names of calls and JSON fields must not change.
package api
