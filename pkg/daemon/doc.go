// Package daemon starts the driver's services, serves them on their sockets and shuts them down.
// It contains no volume logic.
//
// Wiring belongs here: sockets, background loops and the order of startup and shutdown. Package api declares
// and answers the calls of commands and routers, and package assemble builds the parts that the daemon and the
// commands share.
package daemon
