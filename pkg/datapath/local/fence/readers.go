package fence

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/linux/procs"
)

// FormerReaders describes the processes that have files of the given datasets open through a mount that the host lacks,
// such as a log shipper after a detach. They keep the pool busy, although each dataset can be unmounted.
// It reads all processes only once, and ignores the unknown files of those that hang.
func (f Fence) FormerReaders(ctx context.Context, datasets []string) (names []string, _ error) {
	processes := cmp.Or[processReader](f.processes, procs.Host)
	own, first, err := processes.HostMounts()
	devices, isOnHost := procs.Devices{}, map[int]bool{}
	for _, m := range slices.Concat(own, first) {
		if m.FSType == "zfs" && slices.Contains(datasets, m.Source) {
			devices[deviceOf(m)], isOnHost[m.ID] = "", true
		}
	}
	if err != nil || len(devices) == 0 {
		return nil, err
	}
	var failure error
	err = processes.Walk(ctx, devices, func(p procs.Process, err error) {
		failure = cmp.Or(failure, ignoreGone(err))
		if slices.ContainsFunc(p.Files, func(file procs.File) bool { return !isOnHost[file.MountID] }) {
			names = append(names, processes.Describe(p.PID))
		}
	})
	return names, errors.Join(err, failure)
}
