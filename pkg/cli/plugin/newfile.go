package plugin

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// standardStream is the FILE that stands for standard input or output.
const standardStream = "-"

// takeFile removes the FILE argument, which must never reach the pod.
func (c *call) takeFile(fallback string) string {
	if len(c.args) == 0 {
		return fallback
	}
	file := c.args[0]
	c.args = nil
	return file
}

// checkNew fails early for a file that writeNew could not create.
func checkNew(file string) error {
	if file == standardStream {
		return nil
	}
	f, err := createPrivate(file)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s already exists: name a new file", file)
	}
	if err != nil {
		return fmt.Errorf("cannot create the file: %w", err)
	}
	return errors.Join(f.Close(), os.Remove(file))
}

func createPrivate(file string) (*os.File, error) {
	return os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
}

// writeNew writes a private file. It never overwrites a file, and removes an incomplete one.
func (c *call) writeNew(file string, content []byte) error {
	if file == standardStream {
		_, err := os.Stdout.Write(content)
		return err
	}
	f, err := createPrivate(file)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(file))
	}
	c.note("wrote " + file)
	return nil
}
