// Package assemble builds from a configuration the parts that both the daemon and the commands use.
// It listens on no socket.
package assemble
