package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// unlock is like restore, but the volumes are encrypted and locked. The baseline already has the
// plain keys, while the daemon must call `tarn kms serve` for each volume.
func (b *bench) unlock(ctx context.Context, daemon *realdaemon.Daemon) (row, error) {
	root, err := realdaemon.Root()
	if err != nil {
		return row{}, err
	}
	binary, keyFile := filepath.Join(root, "bin", "tarn"), filepath.Join(b.dir, "kms.keys")
	if err := command(ctx, binary, "kms", "rotate", "--key-file", keyFile); err != nil {
		return row{}, err
	}
	provider := exec.CommandContext(ctx, binary, "kms", "serve", "--key-file", keyFile, "--endpoint", b.kmsSocket())
	if err := provider.Start(); err != nil {
		return row{}, err
	}
	defer provider.Wait()         //nolint:errcheck // the process was killed
	defer provider.Process.Kill() //nolint:errcheck // the process may have exited
	daemon.Kill()
	daemon.Args = append(daemon.Args, "--kms", "local=unix://"+b.kmsSocket())
	if err := daemon.Start(ctx); err != nil {
		return row{}, err
	}
	b.tarn = newDriver(daemon.Conn())
	b.tarn.encrypted = true
	b.config.restore = b.config.unlock
	r, err := b.restore(ctx, daemon)
	r.Op = "unlock"
	return r, err
}

func (b *bench) kmsSocket() string { return filepath.Join(b.dir, "kms.sock") }

// templates is the number of encrypted volumes that the daemon creates, one for each protocol.
const templates = 2

// multiplyEncrypted creates the other encrypted volumes from the properties of the templates,
// which takes one command instead of seven. It returns the plain key of each volume.
func (b *bench) multiplyEncrypted(ctx context.Context) ([][]byte, error) {
	if !b.tarn.encrypted {
		return nil, nil
	}
	client, err := kms.New(kms.Config{Name: "local", Socket: b.kmsSocket(), Timeout: time.Minute})
	if err != nil {
		return nil, err
	}
	defer client.Close() //nolint:errcheck // all calls have returned
	keys := make([][]byte, b.config.unlock)
	names := &bare{parent: b.parent, prefix: restorePrefix}
	for first := range min(len(keys), templates) {
		out, err := realhost.Output("zfs", "get", "-Hp", "-s", "local", "-o", "property,value", "all", names.dataset(first))
		if err != nil {
			return nil, err
		}
		properties := map[string]string{"encryption": "on", "keyformat": "raw"}
		for line := range strings.Lines(out) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), "\t")
			properties[name] = value
		}
		var record struct {
			ID      string
			Current kms.Wrapped
		}
		stored := properties[volume.PropKey]
		if err := json.Unmarshal([]byte(stored), &record); err != nil {
			return nil, err
		}
		if keys[first], err = client.Unwrap(ctx, record.Current); err != nil {
			return nil, err
		}
		for i := first + templates; i < len(keys); i += templates {
			keys[i] = keys[first]
			uuid := fmt.Sprintf("%.16x", sha256.Sum256([]byte(names.dataset(i))))
			properties[volume.PropUUID], properties[volume.PropKey] = uuid, strings.ReplaceAll(stored, record.ID, uuid)
			properties[volume.PropName] = fmt.Sprintf("%q", filepath.Base(names.dataset(i)))
			if err := zfsWithKey(ctx, keys[i], createArgs(names.dataset(i), properties)...); err != nil {
				return nil, err
			}
		}
	}
	return keys, nil
}

func createArgs(dataset string, properties map[string]string) []string {
	args := []string{"create", "-u"}
	if size := properties["volsize"]; size != "" {
		args = []string{"create", "-s", "-V", size}
	}
	for name, value := range properties {
		if name != "volsize" {
			args = append(args, "-o", name+"="+value)
		}
	}
	return append(args, dataset)
}

func zfsWithKey(ctx context.Context, key []byte, args ...string) error {
	c := exec.CommandContext(ctx, "zfs", args...)
	c.Stdin = bytes.NewReader(key)
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("zfs %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// loseState removes all exports, and then unmounts and locks the encrypted volumes.
func (b *bench) loseState(ctx context.Context, bare *bare, encrypted int) error {
	if err := loseExports(ctx); err != nil || encrypted == 0 {
		return err
	}
	for i := 0; i < encrypted; i += 2 {
		dir := filepath.Join(b.dir, bare.dataset(i))
		err := whileBusy(ctx, func() error { return unix.Unmount(dir, 0) })
		if errors.Is(err, unix.ENOENT) { // the volume was never mounted
			err = os.Mkdir(dir, 0o755)
		}
		if err != nil {
			return err
		}
	}
	if err := whileBusy(ctx, func() error { return zfs(ctx, "unload-key", "-r", b.parent) }); err != nil {
		return err
	}
	return command(ctx, "udevadm", "settle") // The removal of the devices must not slow down the next measurement.
}

// loadKeys is the baseline's loop of load-key and mount.
func (b *bench) loadKeys(ctx context.Context, bare *bare, keys [][]byte) error {
	for i, key := range keys {
		dataset := bare.dataset(i)
		if err := zfsWithKey(ctx, key, "load-key", dataset); err != nil {
			return err
		}
		if protocolOf(i) == "nfs" {
			if err := unix.Mount(dataset, filepath.Join(b.dir, dataset), "zfs", unix.MS_NOSUID|unix.MS_NODEV, "zfsutil"); err != nil {
				return err
			}
		}
	}
	return nil
}
