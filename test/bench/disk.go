package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/poll"
)

// disk is an iSCSI volume that the baseline attaches and mounts by hand.
type disk struct {
	iqn string
	credentials
	// dir is the mount point.
	dir string
}

func (b *bare) disk(i int) disk {
	return disk{iqn: b.targetName(i), credentials: bareCredentials, dir: b.mountpoint(i)}
}

func (b *bare) stageBlank(ctx context.Context, i int) error     { return b.disk(i).stage(ctx, true) }
func (b *bare) stageFormatted(ctx context.Context, i int) error { return b.disk(i).stage(ctx, false) }
func (b *bare) unstage(ctx context.Context, i int) error        { return b.disk(i).unstage(ctx) }

// iface is the open-iscsi interface record that holds the baseline's initiator name.
const iface = "bench"

func addInterface(ctx context.Context, initiator string) error {
	return errors.Join(command(ctx, "iscsiadm", "-m", "iface", "-I", iface, "-o", "new"),
		command(ctx, "iscsiadm", "-m", "iface", "-I", iface, "-o", "update", "-n", "iface.initiatorname", "-v", initiator))
}

func removeInterface(ctx context.Context) error {
	return command(ctx, "iscsiadm", "-m", "iface", "-I", iface, "-o", "delete")
}

// These are exit codes of iscsiadm.
const (
	exitLogin         = 5
	exitDatabase      = 6
	exitTimeout       = 8
	exitPDUTimeout    = 11
	exitSessionExists = 15
	exitNoObjects     = 21
)

// iscsiadm runs a command on the disk's node record. It retries, because iscsiadm reads all records
// and fails if another caller changes one. A login can also time out on a busy machine. The failed
// attempt may have had its effect.
func (d disk) iscsiadm(ctx context.Context, args ...string) (err error) {
	for try := range 10 {
		err = command(ctx, append([]string{"iscsiadm", "-m", "node", "-T", d.iqn, "-p", "127.0.0.1:3260", "-I", iface}, args...)...)
		var exit *exec.ExitError
		if !errors.As(err, &exit) {
			return err
		}
		if try > 0 && slices.Contains([]int{exitSessionExists, exitNoObjects}, exit.ExitCode()) {
			return nil
		}
		if !slices.Contains([]int{exitLogin, exitDatabase, exitTimeout, exitPDUTimeout}, exit.ExitCode()) {
			return err
		}
	}
	return err
}

// lazyJournal makes mkfs skip zeroing the journal. The flag -bare-lazy-journal sets it. It is off
// by default, because the baseline does not verify that the disk is blank.
var lazyJournal bool

// checkDisk makes the baseline run blkid and e2fsck on a formatted disk, as SafeFormatAndMount of
// mount-utils does. The flag -bare-checks sets it.
var checkDisk bool

// stage logs in with mutual CHAP and mounts the disk.
func (d disk) stage(ctx context.Context, format bool) error {
	const auth = "node.session.auth."
	for _, args := range [][]string{
		{"-o", "new"},
		{"-o", "update", "-n", auth + "authmethod", "-v", "CHAP", "-n", auth + "username", "-v", d.user, "-n", auth + "password", "-v", d.password,
			"-n", auth + "username_in", "-v", d.mutualUser, "-n", auth + "password_in", "-v", d.mutualPassword},
		{"--login"},
	} {
		if err := d.iscsiadm(ctx, args...); err != nil {
			return err
		}
	}
	device, err := d.device(ctx)
	if err != nil {
		return err
	}
	if format {
		// With lazyJournal, these are the driver's options that affect the amount of I/O.
		extended := "nodiscard"
		if lazyJournal {
			extended += ",lazy_journal_init"
		}
		if err := command(ctx, "mkfs.ext4", "-q", "-m", "0", "-b", "4096", "-E", extended, device); err != nil {
			return err
		}
	} else if checkDisk {
		if err := errors.Join(command(ctx, "blkid", "-p", device), command(ctx, "e2fsck", "-p", device)); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(d.dir, 0o755); err != nil {
		return err
	}
	return command(ctx, "mount", "-t", "ext4", device, d.dir)
}

// device waits for the disk of the session. It reads sysfs, because udev's links appear much later.
func (d disk) device(ctx context.Context) (device string, err error) {
	session, err := d.session()
	if err != nil {
		return "", err
	}
	err = poller.Wait(ctx, "the disk of "+d.iqn, poll.Done(func() (bool, error) {
		found, err := filepath.Glob(session + "/device/target*/*:1/block/*")
		if err != nil || len(found) == 0 {
			return false, err
		}
		device = "/dev/" + filepath.Base(found[0])
		f, err := os.Open(device)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENXIO) {
			return false, nil // the kernel is still adding the disk
		}
		if err != nil {
			return false, err
		}
		return true, f.Close()
	}))
	return device, err
}

// session returns the sysfs directory of the disk's session.
func (d disk) session() (string, error) {
	const class = "/sys/class/iscsi_session"
	sessions, err := os.ReadDir(class)
	if err != nil {
		return "", err
	}
	var unreadable error // another caller's session can be incomplete
	for _, session := range slices.Backward(sessions) {
		dir := filepath.Join(class, session.Name())
		name, err := os.ReadFile(dir + "/targetname")
		if strings.TrimSpace(string(name)) == d.iqn {
			return dir, nil
		}
		unreadable = errors.Join(unreadable, err)
	}
	return "", errors.Join(fmt.Errorf("cannot find the session of %s", d.iqn), unreadable)
}

func (d disk) unstage(ctx context.Context) error {
	if err := unix.Unmount(d.dir, 0); err != nil {
		return fmt.Errorf("cannot unmount %s: %w", d.dir, err)
	}
	return errors.Join(d.iscsiadm(ctx, "--logout"), d.iscsiadm(ctx, "-o", "delete"))
}
