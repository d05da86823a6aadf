package keysave

import (
	"cmp"
	"fmt"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
)

// File holds the last Save of a host without a list of hosts. With the list, the holder of the CA has that record.
type File struct{ StateDir string }

func (f File) path() string { return filepath.Join(f.StateDir, "last-save.json") }

// Load returns nil if no save is recorded.
func (f File) Load() (*Save, error) {
	var s Save
	if found, err := atomicfile.ReadRecord(f.path(), &s); err != nil || !found {
		return nil, err
	}
	return &s, nil
}

// Record stores a save. It replaces a damaged record.
func (f File) Record(s Save) error {
	earlier, err := f.Load()
	if err != nil && !atomicfile.IsDamaged(err) {
		return err
	}
	text, err := atomicfile.EncodeRecord(s.After(earlier))
	if err = cmp.Or(err, atomicfile.MkdirAll(f.StateDir, 0o700)); err == nil {
		err = atomicfile.Replace(f.path(), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", f.path(), err)
	}
	return nil
}
