package lio

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

// C13: a zvol's link is first missing and then points to the wrong device for a while.
func TestDeviceIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := fakeHost(t)
		tries := 0
		i := h.instanceWith(t, "a", func(c *Config) {
			c.Zvols.Wait = 10 * time.Second
			c.Zvols.Open = func(path string) (zvol.Device, error) {
				tries++
				switch tries {
				case 1, 2:
					return zvol.Device{}, &os.PathError{Op: "stat", Path: path, Err: os.ErrNotExist}
				case 3:
					return zvol.Device{SizeBytes: zvolBytes / 2}, nil
				}
				return h.device(path)
			}
		})
		v := grants(h.volume(t, 1), openA)
		began := time.Now()
		i.ensure(t, v)
		if tries != 4 {
			t.Errorf("looked %d times", tries)
		}
		if d := time.Since(began); d > time.Second {
			t.Errorf("three short waits took %s", d)
		}
	})
}

// openCount counts open devices.
type openCount int

func (h *openCount) Close() error {
	*h--
	return nil
}

// The device stays open while the target is created, and is closed on success and failure.
func TestDeviceIsHeldUntilItIsExported(t *testing.T) {
	h := fakeHost(t)
	var open openCount
	late := true
	i := h.instanceWith(t, "a", func(c *Config) {
		c.Zvols.Open = func(path string) (zvol.Device, error) {
			d, err := h.device(path)
			d.Handle = &open
			open++
			if late {
				d.SizeBytes, late = d.SizeBytes/2, false
			}
			return d, err
		}
	})
	seen := 0
	i.inject.Observe(func(op fakelio.Op) {
		if seen++; open != 1 && seen > 1 { // the first read decides how the device is opened
			t.Errorf("%s %s: open %d times", op.Name, op.Path, open)
		}
	})
	v := grants(h.volume(t, 1), openA)
	i.ensure(t, v)
	i.inject.Observe(nil)
	if open != 0 || late || seen == 0 {
		t.Errorf("%d are open in the end, after %d operations", open, seen)
	}
	i.inject.FailNth(2, syscall.EIO)
	if err := i.Ensure(t.Context(), v); err == nil || open != 0 {
		t.Errorf("%d are open after %v", open, err)
	}
}

// A device that stays missing is recreated once, and only when udev is idle.
func TestLostDeviceIsRecreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := fakeHost(t)
		var remade []string
		found, idle := false, true
		i := h.instanceWith(t, "a", func(c *Config) {
			c.Zvols.Wait, c.Zvols.SearchAfter, c.Zvols.RecreateAfter = 300*time.Millisecond, 10*time.Millisecond, 20*time.Millisecond
			c.Zvols.UdevIdle = func() bool { return idle }
			c.Zvols.Recreate = func(_ context.Context, dataset string) error {
				remade = append(remade, zvoldev.Link(dataset))
				return nil
			}
			c.Zvols.Open = func(path string) (zvol.Device, error) {
				if !found || len(remade) == 0 {
					return zvol.Device{}, &os.PathError{Op: "stat", Path: path, Err: os.ErrNotExist}
				}
				return h.device(path)
			}
		})
		v := grants(h.volume(t, 1), openA)
		if err := i.Ensure(t.Context(), v); !errors.Is(err, fault.Unavailable) {
			t.Fatalf("Ensure without a device: %v", err)
		}
		if !slices.Equal(remade, []string{v.Source}) {
			t.Fatalf("recreated: %v", remade)
		}
		remade, idle = nil, false
		if err := i.Ensure(t.Context(), v); !errors.Is(err, fault.Unavailable) {
			t.Errorf("Ensure while udev is busy: %v", err)
		}
		if remade != nil {
			t.Errorf("recreated while udev was busy: %v", remade)
		}
		found, remade, idle = true, nil, true
		i.ensure(t, v)
		if !slices.Equal(remade, []string{v.Source}) {
			t.Errorf("recreated: %v", remade)
		}
		// Now a node uses it, and a search misses it.
		found, remade = false, nil
		if err := i.Ensure(t.Context(), v); !errors.Is(err, fault.Unavailable) || remade != nil {
			t.Errorf("a device that is served: %v, recreated %v", err, remade)
		}
	})
}

// A device without a link is searched for, and udev is then triggered if it is idle.
func TestMissingLinkIsNotNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := fakeHost(t)
		repairs, idle := 0, false
		i := h.instanceWith(t, "a", func(c *Config) {
			c.Zvols.UdevIdle = func() bool { return idle }
			c.Zvols.Open = func(string) (zvol.Device, error) { return zvol.Device{}, zvoldev.ErrNoHint }
			c.Zvols.Search = func(_ context.Context, source string) (zvol.Device, error) {
				d, err := h.device(source)
				d.RepairLink = func() error {
					repairs++
					return errors.New("sysfs is read-only")
				}
				return d, err
			}
		})
		v, began := grants(h.volume(t, 1), openA), time.Now()
		if i.ensure(t, v); repairs != 0 || time.Since(began) < zvoldev.LinkDelay {
			t.Errorf("%d repairs while udev was busy, after %s", repairs, time.Since(began))
		}
		idle, began = true, time.Now()
		if i.ensure(t, v); repairs != 1 || time.Since(began) > 0 || !strings.Contains(i.log.String(), "sysfs is read-only") {
			t.Errorf("%d repairs after %s; the log: %s", repairs, time.Since(began), i.log)
		}
	})
}

func TestDeviceWaitTimesOut(t *testing.T) {
	for name, device := range map[string]func(string) (zvol.Device, error){
		"no link":     func(string) (zvol.Device, error) { return zvol.Device{}, os.ErrNotExist },
		"wrong size":  func(string) (zvol.Device, error) { return zvol.Device{SizeBytes: zvolBytes + 512}, nil },
		"plain file":  func(string) (zvol.Device, error) { return zvol.HostDevice("/etc/passwd") },
		"no such dir": func(string) (zvol.Device, error) { return zvol.HostDevice("/dev/zvol/no-such-pool/x") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := fakeHost(t)
				empty := h.view(t)
				i := h.instanceWith(t, "a", func(c *Config) {
					c.Zvols.Open = device
					c.Zvols.Wait = 20 * time.Millisecond
				})
				v := grants(h.volume(t, 1), openA)
				if err := i.Ensure(t.Context(), v); !errors.Is(err, fault.Unavailable) {
					t.Fatalf("Ensure: %v", err)
				}
				sameView(t, "without a device", empty, h.view(t))
				// The wait also ends when the caller's context expires or is cancelled.
				i.zvols.Wait = time.Hour
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
				defer cancel()
				if err := i.Ensure(ctx, v); !errors.Is(err, fault.Unavailable) {
					t.Fatalf("Ensure under a deadline: %v", err)
				}
				gone, leave := context.WithCancel(t.Context())
				leave()
				if err := i.Ensure(gone, v); !errors.Is(err, context.Canceled) {
					t.Fatalf("Ensure of a caller that left: %v", err)
				}
				// The lock is not held during the wait for a device.
				if err := i.Remove(t.Context(), uuid(2)); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}
