package authority

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

var errEarly = errors.New("the keys of a host in the cluster are not available yet")

// awaitPods returns errEarly if a host would miss the keys of a controller pod. Such a pod gets its
// certificate up to two minutes after the upgrade that has added the new host.
func (a *Service) awaitPods(ctx context.Context, s *state, i invitation) error {
	h, isListed := s.shared.Hosts.Find(i.Name)
	if !isListed || i.Role != certs.Host || s.shared.Hosts[0].ID() == i.Name {
		return nil
	}
	pods := slices.DeleteFunc(s.peersOf(h), func(p config.Host) bool { return !p.InCluster })
	if _, err := a.readKeys(ctx, s, pods); err != nil {
		return fmt.Errorf("%w: %v; if that host is lost, remove it from hosts", errEarly, err)
	}
	return nil
}

// peersOf returns the hosts whose keys h needs: those that share a pool with it, and the first host that is not
// removed. The latter counts because a storage class names its KMS, which must then exist on each host.
func (s *state) peersOf(h config.Host) config.Hosts {
	hosts := s.hosts()
	return slices.DeleteFunc(slices.Clone(hosts), func(p config.Host) bool {
		_, shares := s.shared.Hosts.Around(h).Find(p.Name)
		return p.ID() == h.ID() || !shares && p.ID() != hosts[0].ID()
	})
}

// equipHost adds what only a storage host gets.
func (a *Service) equipHost(ctx context.Context, s *state, name string, application machines.Application, w *machines.Welcome) (err error) {
	all := s.shared.Hosts
	h, _ := all.Find(name) // the machine has refused a proposal without its entry
	a.addPeerKeys(ctx, s, h, w)
	pair := all.Pair(h)
	if pair != nil && pair[0].ID() != name && w.PairKey == nil && !application.HasPairKey {
		return fmt.Errorf("the pair's key comes from %s: run `tarn join` and `tarn ha setup` there first", pair[0].Name)
	}
	if _, isPartner := pair.Find(a.cfg.Name); isPartner && a.cfg.Role == certs.Host {
		if w.Authority, err = s.export(); err != nil {
			return err
		}
	}
	for _, p := range h.Pools {
		mayHave := func(other config.Host) bool {
			// The pod of a standby gets its certificate before the first host has joined.
			isStandby := slices.ContainsFunc(other.Pools, func(o config.HostPool) bool { return o.Name == p.Name && o.StandbyEvery > 0 })
			return s.hasJoined(other) && (!other.InCluster || !isStandby || s.Roster.Machine(certs.Host, name) != nil)
		}
		if hosts := all.Of(p.Name); hosts[0].ID() == name && p.StandbyEvery == 0 && !slices.ContainsFunc(hosts[1:], mayHave) {
			w.NewPools = append(w.NewPools, p.Name)
		}
	}
	if w.CHAPKey == nil {
		w.CHAPKey, err = a.createMaster(ctx, application.MasterKey)
	}
	return err
}

// addPeerKeys adds the keys of the peers that have joined.
func (a *Service) addPeerKeys(ctx context.Context, s *state, h config.Host, w *machines.Welcome) {
	all := s.shared.Hosts
	peers := slices.DeleteFunc(s.peersOf(h), func(p config.Host) bool { return !s.hasJoined(p) })
	found, err := a.readKeys(ctx, s, peers)
	if err != nil {
		w.Warnings = append(w.Warnings, err.Error()+"; if you encrypt volumes, repeat the join later")
	}
	for _, p := range peers {
		keys := found[p.ID()]
		if w.KMSKeys = machines.AppendKeys(w.KMSKeys, keys.KMSKeys); w.KMS == nil {
			w.KMS = keys.KMS
		}
		if _, isPartner := all.Pair(h).Find(p.Name); isPartner {
			w.PairKey = keys.PairKey
		}
	}
}

// createMaster stores the first host's key, or else a new one. It never replaces a key.
func (a *Service) createMaster(ctx context.Context, key chap.Key) (chap.Key, error) {
	if len(key) != chap.KeySize {
		key = make(chap.Key, chap.KeySize)
		if _, err := rand.Read(key); err != nil {
			return nil, err
		}
	}
	if err := a.cfg.MasterKey.Save(ctx, []byte(key.Hex()+"\n"), ""); err != nil {
		return nil, fmt.Errorf("cannot create %s: %w: repeat the command", a.cfg.MasterKey, err)
	}
	return key, nil
}
