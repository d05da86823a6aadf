package volume

import (
	"strconv"
	"strings"
	"time"
)

// PublicationID distinguishes the publications of a volume. A later publication has a higher ID. The ID is part of the
// identity with which a node reaches the volume, so the access of an ended publication never works again.
//
// A publication without an ID has the value zero. Version 0.6.0 has made it, or a host of that version may have to serve it.
type PublicationID uint64

// maxPublicationID has 15 digits. It fits into a JSON number, and the clock reaches it in the year 33658.
const maxPublicationID = 1e15 - 1

// Next returns the ID that follows the volume's last one. It is at least the time in milliseconds, so that IDs also
// increase when another dataset replaces the volume's own. A clock that goes back cannot repeat an ID.
func (id PublicationID) Next(now time.Time) PublicationID {
	return max(id+1, PublicationID(max(now.UnixMilli(), 0)))
}

// String returns the ID in decimal digits.
func (id PublicationID) String() string { return strconv.FormatUint(uint64(id), 10) }

// ParsePublicationID is the reverse of String. It returns zero and false for any other text, and for "0".
func ParsePublicationID(text string) (PublicationID, bool) {
	n, err := strconv.ParseUint(text, 10, 64)
	if id := PublicationID(n); err == nil && id > 0 && id <= maxPublicationID && id.String() == text {
		return id, true
	}
	return 0, false
}

// appendPublication returns the name PREFIX+NODE:ID, or PREFIX+NODE without an ID. It shortens the node's name
// if the result would exceed maxBytes. The ID alone is unique within a volume.
func appendPublication(prefix, node string, id PublicationID, maxBytes int) string {
	if id == 0 {
		return prefix + node
	}
	suffix := ":" + id.String()
	return prefix + node[:min(len(node), maxBytes-len(prefix)-len(suffix))] + suffix
}

// cutPublication splits NODE:ID or NODE.
func cutPublication(text string) (node string, id PublicationID, ok bool) {
	node, digits, hasID := strings.Cut(text, ":")
	if !hasID {
		return node, 0, node != ""
	}
	id, ok = ParsePublicationID(digits)
	return node, id, ok && node != ""
}

// Access names one publication of a disk to a node.
type Access struct {
	VolumeID    string        `json:"volumeID"`
	Serial      string        `json:"serial"`
	Node        string        `json:"node"`
	Publication PublicationID `json:"publication,omitempty"`
}
