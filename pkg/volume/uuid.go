package volume

import (
	"strings"
	"uuid"
)

// NewUUID returns a random UUID in the format that ValidUUID accepts.
func NewUUID() string { return strings.ReplaceAll(uuid.NewV4().String(), "-", "") }
