//go:build guest

package e2e

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/poll"
	"github.com/tarn-csi/tarn/test/tree"
)

// Volumes, snapshots, clones, groups and their data match a model after random operations.
func TestTree(t *testing.T) {
	tree.Checks(t, 1)
	steps := manySteps
	if testing.Short() {
		steps = fewSteps
	}
	for _, k := range []kind{kinds[0], kinds[3]} {
		t.Run(k.name, func(t *testing.T) {
			w := tree.World{
				Conn: host.Daemon.Conn(), Parameters: k.parameters, Block: k.block, Unit: 16 << 20, Steps: steps, Timeout: rpcTimeout,
				Write: writeVolume, Read: readVolume,
				Left: func() ([]string, error) { return realdaemon.State(host.Pool, host.Daemon.Dir) },
			}
			rapid.Check(t, func(rt *rapid.T) { tree.Check(rt, w) })
		})
	}
}

// The step counts are low because each step runs several commands in an emulated machine.
const (
	fewSteps  = 60
	manySteps = 500
)

// textBytes is how much of a zvol the tests use.
const textBytes = 4096

// dataPath returns the location of a volume's data on the storage host: a file in the
// dataset, or the zvol's device.
func dataPath(volumeID string) (path string, device bool, err error) {
	dataset := host.Pool.Parent() + "/" + strings.TrimPrefix(volumeID, "p/")
	raw, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return "", false, err
	}
	for line := range strings.Lines(string(raw)) {
		if f := strings.Fields(line); f[0] == dataset && f[2] == "zfs" {
			return filepath.Join(f[1], "data"), false, nil
		}
	}
	path = "/dev/zvol/" + dataset
	if err := poll.Wait(context.Background(), "a mount or a device of "+dataset, func() error {
		// The link may still belong to an earlier zvol with the same name.
		d, err := zvol.HostDevice(path)
		if err != nil {
			return err
		}
		return poll.Stop(d.Close())
	}); err != nil {
		return "", false, err
	}
	return path, true, nil
}

func writeVolume(volumeID, text string) error {
	path, device, err := dataPath(volumeID)
	if err != nil {
		return err
	}
	data := []byte(text)
	flags := os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	if device {
		data = append(data, make([]byte, textBytes-len(data))...)
		flags = os.O_WRONLY
	}
	f, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func readVolume(volumeID string) (string, error) {
	path, _, err := dataPath(volumeID)
	if err != nil {
		return "", err
	}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, textBytes))
	return strings.TrimRight(string(data), "\x00"), err
}
