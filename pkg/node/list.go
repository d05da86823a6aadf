package node

import (
	"errors"
	"io/fs"
	"os"
)

// StagedVolume summarizes a stage record.
type StagedVolume struct{ VolumeID, StagingPath string }

// ListStaged reads the stage records in dir, which must be the node's Config.StateDir.
// ListStaged changes nothing and is safe to call while the node service runs.
func ListStaged(dir string) ([]StagedVolume, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, nil // nothing was ever staged here
	}
	records, err := recordStore{dir: dir}.listStages("")
	if err != nil {
		return nil, err
	}
	var list []StagedVolume
	for _, r := range records {
		list = append(list, StagedVolume{VolumeID: r.VolumeID, StagingPath: r.StagingPath})
	}
	return list, nil
}
