package daemon

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/kube/keyservice"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// keepKeys sets k.keeper, which obtains the CHAP master key and serves the nodes' keys.
// Without access to the Kubernetes API, k is nil and the master key must come from its file. enroller can be nil.
func (k *cluster) keepKeys(c config.Config, master chap.Key, volumes *controller.Service, enroller *keyservice.Enroller, log logrus.FieldLogger) error {
	switch {
	case !c.NeedsCHAPKey():
		return nil
	case k == nil && master == nil:
		return fault.New(fault.Precondition, "cannot read the Secret %s without the Kubernetes API: mount the pod's service account, or set --kubeconfig", c.MasterKeySecret)
	case k == nil:
		if c.KeyService.Port != 0 {
			log.Warn("no access to the Kubernetes API: nodes cannot fetch their keys: mount the pod's service account")
		}
		return nil
	}
	k.keeper = k.newKeeper(c, master, volumes.Publisher())
	k.keeper.Enroller = enroller
	if own, isListed := c.Hosts.Find(c.HostName); isListed && own.ID() != c.KeyFounder() {
		k.keeper.Founder = c.KeyFounder()
	}
	return nil
}

func (k *cluster) newKeeper(c config.Config, master chap.Key, pools keyservice.Pools) *keyservice.Keeper {
	keeper := &keyservice.Keeper{
		API: k.client, Pools: pools, Master: master, Secret: c.MasterKeySecret,
		ConfigMap: c.KeyService.ConfigMap, NodeAccount: c.KeyService.NodeAccount, HostAccount: c.KeyService.HostAccount, Log: k.log,
	}
	if port := c.KeyService.Port; port != 0 {
		// Listen on all addresses, because a pool's address can appear after the start.
		keeper.Listen = func() (net.Listener, error) { return net.Listen("tcp", fmt.Sprintf(":%d", port)) }
	}
	if keeper.Hosts = c.KeyService.Addresses; len(keeper.Hosts) > 0 {
		return keeper
	}
	for _, p := range c.Pools {
		for _, a := range p.Addresses {
			if !slices.Contains(keeper.Hosts, a) {
				keeper.Hosts = append(keeper.Hosts, a)
			}
		}
	}
	return keeper
}

// openFetcher sets k.fetcher and k.zone if this node uses the key service for them. Call it before
// hostroot.Enter. It keeps KeyService.Dir open, so that the files there remain readable after
// the chroot.
func (k *keys) openFetcher(c config.Config, log logrus.FieldLogger) error {
	needsKey, needsZone := c.Mode == config.Node && c.UsesCredentials(), c.HasNode() && c.ZoneFromLabel
	if needsZone && c.KeyService.Dir == "" {
		return fault.New(fault.Invalid, "zoneFromLabel needs the key service: set --key-service-dir, or give the zone with --topology")
	}
	if c.KeyService.Dir == "" || !needsKey && !needsZone {
		return nil
	}
	name, err := volume.NodeName(c.NodeName)
	if err != nil {
		return err
	}
	dir, err := os.OpenRoot(c.KeyService.Dir)
	if err != nil {
		return fmt.Errorf("cannot open --key-service-dir: %w", err)
	}
	if needsKey {
		k.fetcher = &keyservice.Fetcher{Dir: dir.FS(), Node: name, CacheFile: c.FetchedKeyFile(), Fallback: k.node, Log: log}
	}
	if needsZone {
		k.zone = (&keyservice.ZoneFetcher{Dir: dir.FS(), Node: name, CacheFile: filepath.Join(c.StateDir, "fetched-zone.json"), Log: log}).Zone
	}
	return nil
}

// source returns the function that supplies the fetched key, or nil if this node fetches no
// key.
func (k *keys) source() func() (chap.Key, error) {
	if k.fetcher == nil {
		return nil
	}
	return k.fetcher.Key
}
