package assemble

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/lock"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/controller/importing/mover"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/lio"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/datapath/export/oldtarget"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
)

// Adopter returns the part that turns the datasets of this machine into volumes.
func Adopter(volumes *controller.Service, runner *run.Runner) *adopt.Adopter {
	return volumes.NewAdopter(hostDevices{blockdev.NewZvols(runner), mount.NewFilesystems(runner)})
}

// hostDevices implements adopt.Devices for the local machine.
type hostDevices struct {
	blockdev.Zvols
	filesystems *mount.Filesystems
}

func (h hostDevices) Filesystem(ctx context.Context, dataset string) (fsType, what string, err error) {
	d, err := zvoldev.Open(ctx, dataset)
	if err != nil {
		return "", "", err
	}
	defer d.Close() //nolint:errcheck // it was only read
	if err := blockdev.DropCache(d.Path); err != nil {
		return "", "", err
	}
	c, err := h.filesystems.Probe(ctx, d.Path)
	return c.FSType, c.Description, err
}

// Mover returns the host's part of `kubectl tarn import`.
func Mover(c config.Config, volumes *controller.Service, runner *run.Runner, log logrus.FieldLogger) (*mover.Mover, error) {
	name, nameErr := os.Hostname()
	client, err := zfs.New(runner, c.OperationTimeout)
	naming, namingErr := c.Naming()
	if err := errors.Join(nameErr, err, namingErr); err != nil {
		return nil, err
	}
	isTarnTarget := func(name string) bool {
		_, isOurs := naming.UUID(name)
		return isOurs
	}
	return &mover.Mover{
		Parents: c.ImportFrom, HostNames: []string{strings.ToLower(name), c.HostName, c.NodeName}, Resolve: resolveName, Addresses: ownAddresses,
		Volumes: volumes, Adopter: Adopter(volumes, runner), ZFS: client, Zvols: newOpener(client, log), NFS: nfsd.NewReleaser(),
		ExportsFile: "/etc/exports", Users: blockers.Describe, DeviceUsers: blockdev.NewZvols(runner).Users, Log: log,
		Configfs: configfs.NewHost(configfs.Root), ConfigfsLock: configfs.NewLock(filepath.Join(lock.Dir(c.RunDir), configfs.LockName)),
		Saver: oldtarget.Saver{
			Runner: runner, BootFiles: oldtarget.BootFiles, LockFile: oldtarget.LockFile, ScratchDir: filepath.Join(lock.Dir(c.RunDir), "targetcli"),
			IsTarnTarget: isTarnTarget, IsTarnBackstore: lio.IsBackstoreName,
		},
	}, nil
}

func resolveName(ctx context.Context, name string) ([]netip.Addr, error) {
	list, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	for i, a := range list {
		list[i] = a.Unmap().WithZone("")
	}
	return list, err
}

func ownAddresses() (list []netip.Addr, _ error) {
	all, err := net.InterfaceAddrs()
	for _, address := range all {
		if network, isIP := address.(*net.IPNet); isIP {
			a, _ := netip.AddrFromSlice(network.IP) // an invalid address matches no name
			list = append(list, a.Unmap())
		}
	}
	return list, err
}
