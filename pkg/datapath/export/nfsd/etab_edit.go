package nfsd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// editTables applies the jobs to mountd's table. If exportfs writes another table, it changes that
// one too, because mountd can switch to it at its next start.
func editTables(ctx context.Context, s Settings, jobs []*job) (newClient bool, err error) {
	if s.SplitTables() != nil {
		if _, err := os.Stat(s.ExportfsEtab); err == nil {
			if _, err := editEtab(ctx, s.ExportfsEtab, s.lockFile(), jobs); err != nil {
				return false, err
			}
		}
	}
	return editEtab(ctx, s.Etab, s.lockFile(), jobs)
}

// editEtab applies the jobs to mountd's table, and keeps all other lines as they are. It
// reports whether it added a client that the table did not yet list for any path.
//
// exportfs would make the same change, but it also flushes the kernel's caches (see flush.go)
// and resolves the host names of all exports. The table has the syntax of exports(5). mountd
// reads it again when its inode changes (auth_reload in support/export/auth.c).
func editEtab(ctx context.Context, path, lockFile string, jobs []*job) (newClient bool, err error) {
	if !slices.ContainsFunc(jobs, func(j *job) bool { return len(j.add)+len(j.drop) > 0 }) {
		return false, nil
	}
	unlock, err := lockEtab(ctx, lockFile)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, unlock()) }()
	raw, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, fmt.Errorf("read mountd's table: %w", err)
	}
	edited, newClient := editedEtab(string(raw), jobs)
	if err := atomicfile.Replace(path, []byte(edited), 0o644); err != nil {
		return false, fmt.Errorf("write mountd's table: %w", err)
	}
	return newClient, nil
}

// editedEtab returns the text of mountd's table after the jobs, and whether it has a new
// client.
func editedEtab(raw string, jobs []*job) (edited string, newClient bool) {
	outdated := map[string][]string{} // clients by path
	for _, j := range jobs {
		outdated[j.source] = append(outdated[j.source], j.drop...)
		for _, c := range j.add {
			outdated[j.source] = append(outdated[j.source], c.addr.String())
		}
	}
	var text strings.Builder
	known := map[string]bool{}
	for line := range strings.Lines(raw) {
		path, rest, _ := strings.Cut(line, "\t")
		host, _, _ := strings.Cut(rest, "(")
		known[host] = true
		if !slices.Contains(outdated[mount.Unescape(path)], host) {
			text.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	for _, j := range jobs {
		for _, c := range j.add {
			newClient = newClient || !known[c.addr.String()]
			fmt.Fprintf(&text, "%s\t%s(%s)\n", escape(j.source), c.addr, c.options.etabString())
		}
	}
	return text.String(), newClient
}

// lockEtab takes the lock that exportfs holds while it changes mountd's table.
func lockEtab(ctx context.Context, lockFile string) (unlock func() error, err error) {
	f, err := os.OpenFile(lockFile, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock mountd's table: %w", err)
	}
	// An open file description lock conflicts with the lockf(3) of exportfs, and also with other
	// locks of this process (fcntl(2)).
	set := func(kind int16) error { return unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind}) }
	for range (retry.Backoff{First: time.Millisecond, Max: 50 * time.Millisecond}).Attempts(ctx) {
		if err = set(unix.F_WRLCK); err == nil {
			return func() error { return errors.Join(set(unix.F_UNLCK), f.Close()) }, nil
		}
		if !errors.Is(err, unix.EAGAIN) {
			return nil, errors.Join(fmt.Errorf("lock %s: %w", f.Name(), err), f.Close())
		}
	}
	return nil, errors.Join(fmt.Errorf("another program holds the lock %s: look for a hanging exportfs", f.Name()), f.Close())
}
