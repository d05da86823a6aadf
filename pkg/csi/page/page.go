// Package page keeps list responses of both CSI versions within the message size
// that gRPC clients accept, and limits a list to one pool.
package page

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// MaxBytes is the default limit of a gRPC client for a received message.
const MaxBytes = 4 << 20

// Fit shortens a list of entries until it fits into one response. It returns the entries to
// send and the value for next_token. If all entries fit, Fit returns its first two arguments
// unchanged. Otherwise it computes next_token by calling token() on the last returned entry.
//
// Fit shortens a list only when necessary, because some clients ignore next_token. It never
// removes the first entry, so a client that reads page by page always makes progress.
func Fit[E proto.Message](entries []E, next string, token func(E) string) ([]E, string) {
	size := 0
	for _, e := range entries {
		size += fieldBytes(proto.Size(e))
	}
	for n := len(entries); n > 1 && size+tokenBytes(next) > MaxBytes; n-- {
		size -= fieldBytes(proto.Size(entries[n-1]))
		entries, next = entries[:n-1], token(entries[n-2])
	}
	return entries, next
}

// fieldBytes returns the encoded size of a protobuf field with n bytes of content. It
// assumes a one-byte tag, which is correct for the entries and next_token fields of all list
// responses.
func fieldBytes(n int) int { return 1 + protowire.SizeBytes(n) }

func tokenBytes(token string) int {
	if token == "" {
		return 0
	}
	return fieldBytes(len(token))
}
