// Package daemon starts the driver's services, serves them on their sockets and shuts them down.
// It contains no volume logic.
package daemon
