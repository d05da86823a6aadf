package secrets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
)

// This file keeps the ID of a target's repository on its way into the saved keys, and back from them.

// IDEntry is the name of the restored ID in a directory of secrets. It is no variable, so Read skips it.
const IDEntry = "repository.id"

var idPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)

// IsID reports whether a text has the form of a restic repository's ID.
func IsID(text string) bool { return idPattern.MatchString(text) }

// IDFile returns the place of the restored ID. That is inside a directory of secrets, or beside a file of them.
func IDFile(secrets string) string {
	if info, err := os.Stat(secrets); err == nil && info.IsDir() {
		return filepath.Join(secrets, IDEntry)
	}
	return secrets + "." + IDEntry
}

// RestoredID returns the ID from `tarn keys restore`, or "".
func (s *Source) RestoredID() (string, error) {
	prefix := s.prefix()
	path := IDFile(prefix + s.path)
	text, _, err := readFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	id := strings.TrimSpace(text)
	if err == nil && !IsID(id) {
		err = errors.New("it is damaged: delete it, and repeat `tarn keys restore`")
	}
	if err != nil {
		return "", fmt.Errorf("cannot read %s: %w", strings.TrimPrefix(path, prefix), err)
	}
	return id, nil
}

// Seen is the daemon's record of the repository that a target uses.
type Seen struct {
	// StateDir is that of the daemon. Target and Address come from the configuration.
	StateDir, Target, Address string
}

type seenRecord struct {
	Address  string `json:"address"`
	ID       string `json:"id"`
	Restored string `json:"restored,omitempty"`
}

func (s Seen) path() string {
	return filepath.Join(s.StateDir, "repositories", s.Target+atomicfile.RecordSuffix)
}

// ID returns "" unless the daemon has read a repository at the present address, and has compared it with the present
// restored ID, which can be empty.
func (s Seen) ID(restored string) (string, error) {
	var r seenRecord
	if _, err := atomicfile.ReadRecord(s.path(), &r); err != nil || r.Address != s.Address || r.Restored != restored {
		return "", err
	}
	return r.ID, nil
}

// Store writes nothing if the record is up to date, so that a full disk does not fail it.
func (s Seen) Store(id, restored string) error {
	if stored, err := s.ID(restored); err == nil && stored == id {
		return nil
	}
	content, err := atomicfile.EncodeRecord(seenRecord{s.Address, id, restored})
	if err = errors.Join(err, atomicfile.MkdirAll(filepath.Dir(s.path()), 0o700)); err != nil {
		return err
	}
	return atomicfile.Replace(s.path(), content, 0o600)
}
