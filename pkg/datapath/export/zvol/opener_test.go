package zvol

import (
	"context"
	"errors"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
)

func TestWithWaitsForTheReplacementOfAnUnusedDevice(t *testing.T) {
	const first, replacement = 1, 2
	for name, c := range map[string]struct {
		isServed bool
		verdict  error
		want     uint32
	}{
		"outdated":     {verdict: errors.New("outdated"), want: replacement},
		"exported":     {isServed: true, verdict: errors.New("outdated"), want: first},
		"volmode=full": {want: first},
	} {
		t.Run(name, func(t *testing.T) {
			o, opens := NewOpener(logrus.New()), uint32(0)
			o.Open = func(string) (Device, error) {
				opens++
				return Device{Minor: opens, Zvol: zvoldev.Info{AllowsPartitions: opens == first}}, nil
			}
			o.CheckVolmode = func(_ context.Context, device zvoldev.Info) error {
				if !device.AllowsPartitions {
					t.Error("a device with volmode=dev has cost a command")
				}
				return c.verdict
			}
			var used uint32
			must(t, o.With(t.Context(), "disk", 0, func() (bool, error) { return c.isServed, nil }, func(d Device) error {
				used = d.Minor
				return nil
			}))
			if used != c.want {
				t.Errorf("used device %d, want %d", used, c.want)
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
