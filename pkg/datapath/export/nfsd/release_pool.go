package nfsd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// ReleasePool makes the NFS server release a set of unexported filesystems, although their
// clients never closed their files.
//
// ReleasePool expires each NFS client that has state only on these filesystems. A client that
// also has state on another filesystem is kept. Clients are not selected by address, because a
// node uses a separate NFS client for each pool.
func (r *Releaser) ReleasePool(ctx context.Context, dirs []string) error {
	devices := map[string]bool{}
	for _, dir := range dirs {
		var st unix.Stat_t
		if err := unix.Stat(dir, &st); err != nil {
			return &os.PathError{Op: "stat", Path: dir, Err: err}
		}
		devices[fmt.Sprintf("%02x:%02x", unix.Major(st.Dev), unix.Minor(st.Dev))] = true
	}
	clients, err := filepath.Glob(filepath.Join(r.proc, "fs/nfsd/clients/*"))
	if err != nil {
		return err
	}
	var errs []error
	for _, client := range clients {
		states, err := os.ReadFile(filepath.Join(client, "states"))
		if err == nil && holdsOnly(string(states), devices) {
			err = control(filepath.Join(client, "ctl"), "expire\n")
		}
		if err != nil && !isGone(err) {
			errs = append(errs, fmt.Errorf("cannot expire an NFS client: %w", err))
		}
	}
	// NFSv4 clients pass through the directories above the exports, so these directories are
	// cached too. The flush releases them, and also empties the server's cache of open files
	// (expkey_flush in fs/nfsd/export.c).
	flushed, err := LastFlush(r.proc)
	if err == nil {
		err = WaitPastSecond(ctx, flushed)
	}
	if err == nil {
		err = r.flush(exportCaches()...)
	}
	return errors.Join(append(errs, err)...)
}

// holdsOnly reports whether the text of a client's "states" file lists files on the given
// devices, and on no other device.
func holdsOnly(text string, devices map[string]bool) bool {
	holds := false
	for _, state := range splitStates(text) {
		if m := superblock.FindStringSubmatch(state); m != nil {
			if !devices[m[1]] {
				return false
			}
			holds = true
		}
	}
	return holds
}
