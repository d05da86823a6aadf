package volume

import (
	"strings"

	guuid "github.com/google/uuid"
)

// NewUUID returns a random UUID in the format that ValidUUID accepts.
func NewUUID() string { return strings.ReplaceAll(guuid.NewString(), "-", "") }
