package daemon

import (
	"context"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
)

// keepRouterKeys passes the master key to the router's hosts. In Kubernetes, it sets and starts the keeper.
func (d *daemon) keepRouterKeys(background context.Context) error {
	c, k := d.cfg, d.cluster
	if d.keys.master != nil {
		d.hosts.SetMasterKey(d.keys.master)
	}
	if c.KeyService.Port != 0 && len(c.KeyService.Addresses) == 0 {
		return fault.New(fault.Invalid, "nodes cannot find the router's key service: set --key-service-address to the address of the router's Service")
	}
	if !c.UsesCredentials() {
		c.MasterKeySecret = ""
	}
	if c.KeyService.Port == 0 && c.MasterKeySecret == "" {
		return nil
	}
	if k == nil {
		d.log.Warn("no access to the Kubernetes API: nodes cannot fetch their keys and zones: mount the pod's service account, or set --kubeconfig")
		return nil
	}
	if d.member.holder == nil {
		return fault.New(fault.Invalid, "a router serves the key service, and cannot also use it: remove keyService.dir")
	}
	pools := routedKeys{d.hosts}
	k.keeper = k.newKeeper(c, d.keys.master, pools)
	k.keeper.Router, k.keeper.Authority, k.keeper.Founder = pools, d.member.holder.Pods(), c.KeyFounder()
	d.work.Go(func() error { k.keeper.Run(background); return nil })
	return nil
}

// routedKeys implements keyservice.Pools and keyservice.Router.
type routedKeys struct{ *hosts.Set }

func (r routedKeys) EarlierKeyUser(context.Context) (string, error) {
	return firstKeyUser(r.Pools()).Name, nil
}

func (r routedKeys) CheckKey() error { return checkRoutedKey(r.Pools()) }

// checkRoutedKey lets the first pool with a master key decide, because later pools have joined that key.
func checkRoutedKey(pools []hosts.Pool) error {
	first := firstKeyUser(pools)
	if first.Host == nil && slices.ContainsFunc(pools, func(p hosts.Pool) bool { return p.Host == nil }) {
		return errors.New("no storage host has confirmed the master key yet: run `tarn check` in the router's pod")
	}
	return first.KeyErr
}

// firstKeyUser returns the first served pool that reports a master key, or the zero value.
func firstKeyUser(pools []hosts.Pool) hosts.Pool {
	for _, p := range pools {
		hasKey := func(r directory.Report) bool { return r.Pool == p.Name && r.Identity[config.IdentityMasterKey] != "" }
		if p.Host != nil && slices.ContainsFunc(p.Host.Reports, hasKey) {
			return p
		}
	}
	return hosts.Pool{}
}
