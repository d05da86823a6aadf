package blockers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

var (
	// exemptCommands stop with the NFS server, or use the pool only briefly.
	exemptCommands = []string{"nfsdcld", "rpc.mountd", "systemd-udevd", "(udev-worker)"}
	exemptCgroups  = regexp.MustCompile(`(?m)/(tarn|tarn-spare|systemd-udevd)\.service(/|$)`)
)

// poolFiles selects the files on the pool's mounts in all namespaces, and all block devices. It implements procs.Filter.
type poolFiles struct {
	// mounts has mount IDs, which are unique across namespaces.
	mounts  map[int]bool
	devices map[uint64]bool
	// nodeMounts has the IDs of the mounts that can have device nodes.
	nodeMounts map[int]bool
}

func (p poolFiles) isOnPool(f procs.File) bool {
	return p.mounts[f.MountID] || p.devices[f.MappedDevice]
}

func (p poolFiles) Has(f procs.File) bool { return p.isOnPool(f) || f.BlockDevice != 0 }

func (p poolFiles) MayHave(m procs.Mapping) bool {
	return p.devices[m.Device] || strings.HasPrefix(m.Path, "/dev/zd")
}

// findPoolFiles returns a usable result even with an error.
func (s *scan) findPoolFiles(ctx context.Context) (poolFiles, error) {
	files := poolFiles{map[int]bool{}, map[uint64]bool{}, map[int]bool{}}
	var errs []error
	add := func(table []mount.Info) {
		for _, m := range table {
			files.nodeMounts[m.ID] = m.FSType == "devtmpfs" || m.FSType == "tmpfs"
			inPool, err := s.isPoolMount(m)
			if inPool {
				files.mounts[m.ID], files.devices[deviceOf(m)] = true, true
			}
			if !procs.IsGone(err) {
				errs = append(errs, err)
			}
		}
	}
	add(s.table)
	err := s.reader.WalkMounts(ctx, func(pid int, table []mount.Info, err error) {
		add(table)
		if err != nil {
			errs = append(errs, fmt.Errorf("cannot inspect PID %d: %w", pid, err))
		}
	})
	return files, errors.Join(append(errs, err)...)
}

// processes returns the processes that are known to use the pool. A process whose files cannot be read adds an
// error, and is no blocker, because Release would kill it.
func (s *scan) processes() (found []Blocker, _ error) {
	ctx := context.Background() // each read has a timeout
	files, err := s.findPoolFiles(ctx)
	errs := []error{err}
	reader := s.reader
	reader.Stat = func(link string) (procs.File, bool) { return s.identify(link, files) }
	err = reader.Walk(ctx, files, func(p procs.Process, inspectErr error) {
		path, lookupErr := s.usedPath(p, files)
		unknown := cmp.Or(inspectErr, lookupErr, p.Unread)
		isBystander := path == "" && unknown == nil
		if isBystander || procs.IsGone(inspectErr) {
			return
		}
		name := s.reader.Command(p.PID)
		switch isExempt, err := s.isExempt(p.PID, name); {
		case isExempt, procs.IsGone(err):
		case err == nil && path != "":
			found = append(found, Blocker{p.PID, name, path})
		default:
			errs = append(errs, fmt.Errorf("cannot inspect %s (PID %d): %w", name, p.PID, cmp.Or(err, unknown)))
		}
	})
	return found, errors.Join(append(errs, err)...)
}

// identify calls stat(2) only for a possible device node, because that can block elsewhere, as on a dead SMB server.
func (s *scan) identify(link string, files poolFiles) (_ procs.File, exists bool) {
	id, err := s.mountID(link)
	file := procs.File{MountID: id}
	if err == nil && files.nodeMounts[id] {
		file.BlockDevice, err = s.blockDevice(link)
	}
	return file, err == nil
}

func (s *scan) isExempt(pid int, command string) (bool, error) {
	if pid == 1 || slices.Contains(exemptCommands, command) {
		return true, nil
	}
	cgroups, err := s.reader.Cgroups(pid)
	return exemptCgroups.Match(cgroups), err
}

// usedPath returns a file or a zvol of the pool that the process uses, or "".
func (s *scan) usedPath(p procs.Process, files poolFiles) (_ string, failure error) {
	for _, f := range p.Files {
		isZvol, err := s.isPoolZvol(f.BlockDevice)
		isUsed := isZvol || files.isOnPool(f)
		if isUsed && f.Path != "" {
			return f.Path, nil
		}
		failure = cmp.Or(failure, err)
	}
	return "", failure
}
