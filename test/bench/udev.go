package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// triggerUnlinkedZvols sends a uevent for each zvol that has no link in /dev/zvol, which the baseline needs.
// udev does not retry after it has failed to open a zvol.
func triggerUnlinkedZvols() error {
	disks, err := filepath.Glob("/sys/block/zd*")
	for _, disk := range disks {
		if failure := triggerIfUnlinked(disk); !errors.Is(failure, fs.ErrNotExist) { // a device can be removed at any time
			err = errors.Join(err, failure)
		}
	}
	return err
}

func triggerIfUnlinked(disk string) error {
	number, err := os.ReadFile(disk + "/dev")
	if err != nil {
		return err
	}
	known, err := os.ReadFile("/run/udev/data/b" + strings.TrimSpace(string(number)))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if bytes.HasPrefix(known, []byte("S:zvol/")) || bytes.Contains(known, []byte("\nS:zvol/")) {
		return nil
	}
	return write(disk+"/uevent", "change")
}
