package stagerecord

import (
	"errors"
	"io/fs"
	"os"
)

// ListStaged reads the stage records in a node's state directory, which may be missing. It changes
// nothing and is safe to call while the node service runs.
func ListStaged(dir string) ([]*Stage, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil // nothing was ever staged here
	}
	return Store{Dir: dir}.ListStages("")
}
