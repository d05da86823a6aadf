package atomicfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// RecordSuffix is the file name extension of records. A record is a file that contains one
// JSON value.
const RecordSuffix = ".json"

// EncodeRecord returns the content of a record: indented JSON and a newline.
func EncodeRecord(record any) ([]byte, error) {
	content, err := json.MarshalIndent(record, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("cannot encode record: %w", err)
	}
	return append(content, '\n'), nil
}

// ReadRecord reads a JSON file and decodes it into the value that record points to. A
// missing file is not an error.
func ReadRecord(path string, record any) (found bool, err error) {
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := json.Unmarshal(content, record); err != nil {
		return false, damagedError{err}
	}
	return true, nil
}

type damagedError struct{ error }

// IsDamaged reports whether an error from ReadRecord means that the file was readable but
// its content could not be decoded.
func IsDamaged(err error) bool { return errors.As(err, new(damagedError)) }

// ListRecords searches dir for record files whose names start with the given prefix. It
// returns their paths in sorted order.
func ListRecords(dir, prefix string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), RecordSuffix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths, nil
}
