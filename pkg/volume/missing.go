package volume

import (
	"fmt"
	"slices"
	"strings"
)

// PropMissing names the files that the restore of a volume has left out. The administrator removes it.
const PropMissing = "tarn:missing"

// Missing names the files that a backup or a restore lacks, entirely or in part. It is stored in receipts.
type Missing struct {
	// Files has a printable path and the cause for each of the first files. The middle of a long path is left out.
	Files []string `json:"files"`
	// HasMore is true if further files are missing.
	HasMore bool `json:"hasMore,omitempty"`
}

// A receipt lists maxMissing files, and a message namedMissing.
const maxMissing, namedMissing = 100, 3

// IsZero reports whether nothing is missing.
func (m Missing) IsZero() bool { return len(m.Files) == 0 }

// Add appends a file.
func (m *Missing) Add(file string) {
	if m.HasMore = m.HasMore || len(m.Files) >= maxMissing; !m.HasMore {
		m.Files = append(m.Files, file)
	}
}

// MissingOf returns the list of some files, or of ranges of a disk.
func MissingOf(files []string) (m Missing) {
	for _, file := range files {
		m.Add(file)
	}
	return m
}

// Join returns the files of both lists.
func (m Missing) Join(other Missing) Missing {
	return Missing{Files: slices.Concat(m.Files, other.Files), HasMore: m.HasMore || other.HasMore}
}

// String returns one line with the first files, or "".
func (m Missing) String() string {
	named := min(len(m.Files), namedMissing)
	text := strings.Join(m.Files[:named], ", ")
	switch rest := len(m.Files) - named; {
	case m.HasMore:
		return fmt.Sprintf("%s and over %d more", text, rest)
	case rest > 0:
		return fmt.Sprintf("%s and %d more", text, rest)
	}
	return text
}
