package writecache

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Values of cache_type.
const (
	writeBack    = "write back"
	writeThrough = "write through"
)

// virtioDisk is a virtio-blk disk. Each read of its cache_type reads the device's configuration.
type virtioDisk struct{ device }

func (d virtioDisk) isOn() (bool, error) {
	value, err := d.read("cache_type")
	if err == nil && value != writeBack && value != writeThrough {
		err = fmt.Errorf("unknown cache type %q", value)
	}
	return value == writeBack, err
}

// turnOff needs a pause in the writes. QEMU does not flush at the switch, and the kernel drops
// all later flushes. A write between the last flush and the switch would remain in the cache.
func (d virtioDisk) turnOff() error {
	file := filepath.Join(d.dir, "cache_type")
	info, err := os.Stat(file)
	if err != nil {
		return err
	}
	if info.Mode()&0o200 == 0 { // The device lacks VIRTIO_BLK_F_CONFIG_WCE.
		return errors.New("the setting is read-only: disable the cache in the hypervisor")
	}
	if value, err := d.read("queue/iostats"); err != nil {
		return err
	} else if value != "1" {
		return errors.New("queue/iostats is disabled: enable it, so that writes during the switch can be detected")
	}
	for deadline := time.Now().Add(d.pauseTimeout); ; {
		if done, err := d.trySwitch(file); done || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return errors.New("the disk is too busy for a safe switch: retry with fewer writes")
		}
	}
}

func (d virtioDisk) trySwitch(file string) (done bool, err error) {
	before, err := d.sectorsWritten()
	if err != nil {
		return false, err
	}
	if err := d.sync(d.name); err != nil {
		return false, fmt.Errorf("cannot flush the cache: %w", err)
	}
	if idle, err := d.isIdleSince(before); !idle {
		return false, err
	}
	if err := d.store(file, writeThrough); err != nil {
		return false, err
	}
	if idle, err := d.isIdleSince(before); !idle {
		return false, errors.Join(err, d.store(file, writeBack), d.sync(d.name))
	}
	return true, nil
}

// isIdleSince reads the writes in flight first, so that it cannot miss a write that just completes.
func (d virtioDisk) isIdleSince(sectors string) (bool, error) {
	if writes, err := d.field("inflight", 1); writes != "0" {
		return false, err
	}
	now, err := d.sectorsWritten()
	return now == sectors, err
}

func (d virtioDisk) sectorsWritten() (string, error) { return d.field("stat", 6) }

func (d virtioDisk) field(attribute string, index int) (string, error) {
	value, err := d.read(attribute)
	if err != nil {
		return "", err
	}
	if fields := strings.Fields(value); index < len(fields) {
		return fields[index], nil
	}
	return "", fmt.Errorf("cannot parse %s: %q", attribute, value)
}
