package assemble

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// staleAfter is how long a host keeps the exports of a pool that is not imported. While an
// export file exists, NFS clients wait instead of getting ESTALE. After the host boots, the
// delay lets the nodes reconnect to the directory and learn that the pool is absent.
const staleAfter = time.Minute

// storageHost implements pool.Host for the local machine.
type storageHost struct {
	*zfs.Client
	*nfsd.Releaser
	blockdev.Zvols
}

// newVolumes builds the controller service. If passive is true, the service is safe to use
// while the daemon runs.
func newVolumes(c config.Config, instance pool.Instance, master chap.Key, runner *run.Runner, log logrus.FieldLogger, passive bool) (*controller.Service, error) {
	client, err := zfs.New(runner, c.OperationTimeout)
	if err != nil {
		return nil, err
	}
	client.UseModule()
	networks, err := c.Networks()
	if err != nil {
		return nil, err
	}
	zvols := newOpener(client, log)
	exporters, err := newExporters(c, zvols, runner, log, passive)
	if err != nil {
		return nil, err
	}
	var pools []pool.Config
	for _, p := range c.Pools {
		v := pool.Config{Name: p.Name, Parent: p.Parent, Ports: p.Ports(), Multipath: p.Multipath, CHAP: p.CHAP}
		for _, a := range p.Addresses {
			addr, err := volume.ParseAddress(a)
			if err != nil {
				return nil, err
			}
			v.Addresses = append(v.Addresses, addr)
		}
		pools = append(pools, v)
	}
	addFailover(pools, log)
	host := storageHost{client, nfsd.NewReleaser(), blockdev.NewZvols(runner)}
	var movable pool.MovableHost
	if c.HasMovablePools() {
		movable = host
	}
	clients, err := newKMS(c, log) // their connections last as long as the process
	if err != nil {
		return nil, err
	}
	var closeParent func(context.Context, string) error
	if c.CloseParents {
		closeParent = parentCloser(exporters[volume.NFS])
	}
	volumes, err := controller.New(controller.Config{
		Driver:            c.DriverName,
		Pools:             pools,
		RetiredPools:      c.RetiredPools,
		Instance:          instance,
		MasterKey:         master,
		ManagedKey:        c.MasterKeySecret != "" && !passive,
		NodeNetworks:      networks,
		Exporters:         exporters,
		Local:             newLocal(c, zvols, runner, log),
		KMS:               clients,
		BackupTargets:     c.Backup.Names(),
		ZFS:               client,
		Events:            client,
		Host:              host,
		Movable:           movable,
		Replicates:        c.Replicates(),
		StaleAfter:        staleAfter,
		IsNFSStarting:     func() bool { return movable != nil && isArriving() },
		Secrets:           chap.Store{Dir: filepath.Join(c.StateDir, "chap")},
		Operation:         c.OperationTimeout,
		ReconcileInterval: c.ReconcileInterval,

		DefaultProtocol:        volume.OptionalLast(c.Protocols)[0],
		KeepDeleted:            c.DefaultKeepDeleted,
		DeleteForeignSnapshots: c.DeleteForeignSnapshots,
		CloseParent:            closeParent,
		LockDir:                c.RunDir,
		Log:                    log,
	})
	if err != nil || passive {
		return volumes, err
	}
	return volumes, volumes.Publisher().RequireMasterKey()
}

// parentCloser returns a function that closes a parent's directory as far as the NFS server allows. nfs can be nil.
func parentCloser(nfs export.Exporter) func(context.Context, string) error {
	return func(ctx context.Context, dir string) (err error) {
		admitsAnonymous := false
		if server, hasServer := nfs.(*nfsd.Exporter); hasServer {
			if err := server.CheckAnonymousGroup(dir); err != nil {
				return err
			}
			admitsAnonymous, err = server.SquashesRootAt(ctx, dir)
		}
		return errors.Join(err, zfs.CloseDirectory(dir, admitsAnonymous))
	}
}
