// Package peer carries calls between storage hosts, over HTTP/2 with mutual TLS. It has no code for pools.
//
// A request is a JSON value, which any amount of data can follow. The response is one JSON value.
package peer

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"
)

const (
	// maxMessageBytes limits a JSON value. A manifest needs about 1.5 KiB for each volume and snapshot.
	maxMessageBytes = 256 << 20
	// digestHeader has the length and the SHA-256 of the JSON value of a request.
	digestHeader = "Tarn-Digest"
	// handshakeTimeout limits a TLS handshake, and dialTimeout the connection before it.
	dialTimeout, handshakeTimeout = 5 * time.Second, 30 * time.Second
)

// Method is the name of a call. Its type parameters are the types of the request and of the result.
type Method[Request, Result any] string

type response[Result any] struct {
	Result Result `json:"result,omitzero"`
	Error  string `json:"error,omitempty"`
}

// settings returns what both sides use. The pings end a call whose other host has died. The buffers are the
// largest that net/http accepts, and bound the memory of a stream.
func settings() (*http.Protocols, *http.HTTP2Config) {
	const bufferBytes = 4<<20 - 1
	protocols := new(http.Protocols)
	protocols.SetHTTP2(true)
	return protocols, &http.HTTP2Config{
		SendPingTimeout: 15 * time.Second, PingTimeout: 45 * time.Second, WriteByteTimeout: time.Minute,
		MaxReceiveBufferPerConnection: bufferBytes, MaxReceiveBufferPerStream: bufferBytes, MaxConcurrentStreams: 4,
	}
}

func digest(message []byte) string { return fmt.Sprintf("%d %x", len(message), sha256.Sum256(message)) }
