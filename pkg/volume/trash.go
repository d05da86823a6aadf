package volume

import "time"

const (
	// DefaultKeepDeleted is how long the trash keeps a volume unless someone has chosen another time.
	DefaultKeepDeleted = 7 * 24 * time.Hour
	// MaxKeepDeleted is the longest time for which the trash keeps a volume that can expire.
	MaxKeepDeleted = 3650 * 24 * time.Hour
)
