package zvoldev

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

const linkDir = "/dev/zvol/"

// Link returns the path at which udev links a zvol. People and other programs know a zvol by this name, so it is
// for messages and labels. Never open it.
//
// udev replaces spaces with plus signs, which the name of a dataset cannot have.
func Link(dataset string) string { return linkDir + strings.ReplaceAll(dataset, " ", "+") }

// DatasetOf is the reverse of Link. It returns false for any other path.
func DatasetOf(link string) (string, bool) {
	name, isLink := strings.CutPrefix(link, linkDir)
	return strings.ReplaceAll(name, "+", " "), isLink
}

// linkedNode returns the device to which the link of a zvol points, or "".
func (h *host) linkedNode(dataset string) string {
	target, err := os.Readlink(h.root + Link(dataset))
	if node := filepath.Base(target); err == nil && isNode(node) {
		return node
	}
	return ""
}

// links returns, for each device with a link, the dataset that the link names.
func (h *host) links() map[string]string {
	datasets := map[string]string{}
	// udev can remove a directory during the walk. That only costs hints.
	_ = filepath.WalkDir(h.root+linkDir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type() == fs.ModeSymlink {
			dataset, _ := DatasetOf(strings.TrimPrefix(path, h.root))
			datasets[h.linkedNode(dataset)] = dataset
		}
		return nil
	})
	return datasets
}

// RepairLink makes udev create or correct the link of an open device, if that is needed. Tarn works without the link,
// but other programs do not. udev never retries after it has failed to open a zvol, and can miss a rename.
func (d *Device) RepairLink() error { return thisHost.repairLink(d) }

func (h *host) repairLink(d *Device) error {
	right, linked := filepath.Base(d.Path), h.linkedNode(d.Dataset)
	if linked == right {
		return nil
	}
	err := h.announce(right)
	if linked != "" {
		err = errors.Join(err, h.announce(linked))
	}
	return err
}

// announce makes the kernel send a change event, after which udev reads the name of the zvol again.
func (h *host) announce(node string) error {
	f, err := os.OpenFile(filepath.Join(h.root, sysBlock, node, "uevent"), os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the device was removed
	}
	if err == nil {
		_, err = f.WriteString("change")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot trigger udev for %s: %w", node, err)
	}
	return nil
}
