package zvoldev

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	sysBlock = "/sys/block"
	// busyAttempts limits the retries after ErrRestartSys. Each attempt has waited for a second in the kernel.
	busyAttempts = 30
)

// absence is an error that also matches fs.ErrNotExist.
type absence string

func (a absence) Error() string      { return string(a) }
func (absence) Is(target error) bool { return target == fs.ErrNotExist }

// These errors also match fs.ErrNotExist.
const (
	// ErrNoDevice means that no device of this host is the zvol. A zvol without its key counts as absent, because
	// nothing can have it open.
	ErrNoDevice = absence("the zvol has no device")
	// ErrNoHint means that only a search can show whether the zvol has a device.
	ErrNoHint = absence("udev has not linked the zvol")
)

// host holds the parts of a machine that tests replace.
type host struct {
	root     string
	openNode func(node string) (*Device, error)
	// lastSeen maps datasets to devices. It saves repeated searches where udev creates no links.
	lastSeen sync.Map
}

var thisHost = &host{openNode: openNode}

// Open finds the device of a zvol, opens it for reading, and verifies its name. It needs no udev, and does not wait for
// a device to appear. It returns ErrNoDevice only if it has ruled out every device.
func Open(ctx context.Context, dataset string) (*Device, error) {
	return thisHost.open(ctx, dataset, nil)
}

// Filter takes a path such as /dev/zd16, and must not open it.
type Filter func(device string) (bool, error)

// OpenAmong is like Open, but for a caller that cares only about a zvol in use. Its search opens only the devices that
// the filter accepts, which must be in use, so it also works while a pool is suspended. A hint is not filtered.
func OpenAmong(ctx context.Context, dataset string, filter Filter) (*Device, error) {
	return thisHost.open(ctx, dataset, filter)
}

// OpenHinted is the first step of Open. It tries only the likely devices, and returns ErrNoHint instead of searching.
func OpenHinted(dataset string) (*Device, error) { return thisHost.openHinted(dataset) }

// DatasetAt returns the zvol that has a device number, or ErrNoDevice. It does no I/O if the zvol is already open.
func DatasetAt(ctx context.Context, major, minor uint32) (string, error) {
	return thisHost.datasetAt(ctx, major, minor)
}

func (h *host) openHinted(dataset string) (*Device, error) {
	hints := []string{h.linkedNode(dataset)}
	if node, isKnown := h.lastSeen.Load(dataset); isKnown {
		hints = append(hints, node.(string))
	}
	var failure error
	for _, node := range slices.Compact(hints) {
		if node == "" {
			continue
		}
		d, err := h.openIfNamed(node, dataset)
		if d != nil {
			return d, nil
		}
		failure = cmp.Or(failure, err)
	}
	return nil, cmp.Or(failure, error(ErrNoHint))
}

// openIfNamed returns neither a device nor an error if node is not the zvol.
func (h *host) openIfNamed(node, dataset string) (*Device, error) {
	d, err := h.openNode(node)
	switch {
	case isAbsent(err):
		return nil, nil
	case err != nil:
		return nil, err
	case d.Dataset != dataset:
		h.lastSeen.CompareAndDelete(dataset, node)
		return nil, d.Close()
	}
	return d, nil
}

// isAbsent reports whether an open has failed because the device was removed, or the key of its zvol is not loaded.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.EACCES)
}

func (h *host) open(ctx context.Context, dataset string, filter Filter) (*Device, error) {
	if filter == nil || !h.isSuspended(poolOf(dataset)) {
		d, err := whileBusy(ctx, func() (*Device, error) { return h.openHinted(dataset) })
		if err == nil || errors.Is(err, ErrRestartSys) {
			return d, err
		}
	}
	links := h.links()
	nodes, doubt := h.candidates(links)
	for _, node := range nodes {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if filter != nil {
			if isWanted, err := filter("/dev/" + node); !isWanted {
				doubt = cmp.Or(doubt, err)
				continue
			}
		} else if pool := poolOf(links[node]); h.isSuspended(pool) {
			doubt = cmp.Or(doubt, fmt.Errorf("%s is linked to pool %s, which is suspended", node, pool))
			continue
		}
		d, err := whileBusy(ctx, func() (*Device, error) { return h.openIfNamed(node, dataset) })
		if d != nil {
			h.lastSeen.Store(dataset, node)
			return d, nil
		}
		if errors.Is(err, ErrRestartSys) {
			return nil, err
		}
		doubt = cmp.Or(doubt, err)
	}
	if doubt != nil {
		return nil, fmt.Errorf("cannot rule out a device: %w", doubt)
	}
	return nil, ErrNoDevice
}

func whileBusy(ctx context.Context, open func() (*Device, error)) (d *Device, err error) {
	for range busyAttempts {
		if d, err = open(); !errors.Is(err, ErrRestartSys) || ctx.Err() != nil {
			break
		}
	}
	return d, err
}

// candidates returns the devices of all zvols. Those without a link come first, and then the newer ones, because
// opening an unused zvol reads from its pool, and makes the zvol busy for a moment.
func (h *host) candidates(links map[string]string) ([]string, error) {
	entries, err := os.ReadDir(h.root + sysBlock)
	var unlinked, linked []string
	created := map[string]time.Time{}
	for _, entry := range entries {
		node := entry.Name()
		if !isNode(node) {
			continue
		}
		if info, err := os.Lstat(h.root + "/dev/" + node); err == nil {
			created[node] = info.ModTime()
		}
		if links[node] == "" {
			unlinked = append(unlinked, node)
		} else {
			linked = append(linked, node)
		}
	}
	for _, nodes := range [][]string{unlinked, linked} {
		slices.SortStableFunc(nodes, func(a, b string) int { return created[b].Compare(created[a]) })
	}
	return append(unlinked, linked...), err
}

// isNode reports whether a name is that of a whole zvol. A partition such as zd0p1 reports the name of its zvol too.
func isNode(name string) bool {
	number, hasPrefix := strings.CutPrefix(name, "zd")
	return hasPrefix && number != "" && strings.Trim(number, "0123456789") == ""
}

func poolOf(dataset string) string {
	pool, _, _ := strings.Cut(dataset, "/")
	return pool
}

// isSuspended reports whether opening a zvol of a pool could hang. It would then hold the lock that all pools share
// (zvol_open in zvol_os.c).
func (h *host) isSuspended(pool string) bool {
	state, err := os.ReadFile(filepath.Join(h.root, "/proc/spl/kstat/zfs", pool, "state"))
	return err == nil && strings.TrimSpace(string(state)) == "SUSPENDED"
}

func (h *host) datasetAt(ctx context.Context, major, minor uint32) (string, error) {
	dir, err := os.Readlink(fmt.Sprintf("%s/sys/dev/block/%d:%d", h.root, major, minor))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !isNode(filepath.Base(dir)) {
		return "", ErrNoDevice
	}
	if err != nil {
		return "", err
	}
	d, err := whileBusy(ctx, func() (*Device, error) { return h.openNode(filepath.Base(dir)) })
	if isAbsent(err) {
		return "", ErrNoDevice
	}
	if err != nil {
		return "", err
	}
	return d.Dataset, d.Close()
}
