package limit

import (
	"time"

	"google.golang.org/grpc"
)

// These limits are generous, because only root can connect to a unix socket of Tarn. They bound
// a faulty client. A sidecar exits if it loses its connection, and runs up to 100 calls at once.
const (
	socketHandshakeTimeout = 30 * time.Second
	socketStreams          = 1024
)

// SocketOptions returns the options for a gRPC server on a unix socket. Calls beyond the limit
// wait in the client.
func SocketOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ConnectionTimeout(socketHandshakeTimeout), grpc.MaxConcurrentStreams(socketStreams)}
}
