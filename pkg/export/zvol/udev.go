package zvol

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// udevQueue exists while udev has pending events. `udevadm settle` checks the same file
// (udev_queue_get_queue_is_empty in systemd's libudev).
const udevQueue = "/run/udev/queue"

func isHostUdevIdle() bool {
	_, err := os.Lstat(udevQueue)
	return err != nil
}

// TriggerUnlinkedZvols sends a uevent for each zvol that has no link in /dev/zvol.
//
// To create a link, udev runs zvol_id, which must open the device. Opening can fail while a
// zfs command is running (see ErrRestartSys). The link is then missing until a new event makes
// udev try again.
func TriggerUnlinkedZvols() error { return triggerUnlinkedZvols("/") }

func triggerUnlinkedZvols(root string) error {
	uevents, err := filepath.Glob(filepath.Join(root, "sys/block/zd*/uevent"))
	var errs []error
	for _, uevent := range uevents {
		dev, err := os.ReadFile(filepath.Join(filepath.Dir(uevent), "dev"))
		if errors.Is(err, fs.ErrNotExist) {
			continue // The device was removed.
		}
		if err != nil {
			errs = append(errs, err)
			continue
		}
		known, err := os.ReadFile(filepath.Join(root, "run/udev/data/b"+strings.TrimSpace(string(dev))))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
			continue
		}
		if bytes.HasPrefix(known, []byte("S:zvol/")) || bytes.Contains(known, []byte("\nS:zvol/")) {
			continue
		}
		if err := triggerUevent(uevent); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, err)...)
}

// triggerUevent makes the kernel send a change event for a device.
func triggerUevent(uevent string) error {
	f, err := os.OpenFile(uevent, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString("change")
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("trigger udev for a zvol: %w", err)
	}
	return nil
}
