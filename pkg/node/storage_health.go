package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// StorageHealth returns the node's problems that are not specific to one volume: unusable
// protocols, lost iSCSI sessions and unresponsive NFS servers. It checks only the servers of
// staged volumes, and returns when ctx ends.
func (s *Service) StorageHealth(ctx context.Context) ([]volume.Condition, error) {
	var list conditions
	for _, protocol := range s.protocols() {
		err := s.attachers[protocol].Ready(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			list.add(volume.Inaccessible, strings.ToUpper(protocol)+"NotReady", "%v", err)
		}
	}
	if err := s.records.Check(); err != nil {
		list.add(volume.Degraded, "StateNotWritable", "%v", err)
	}
	staged, err := s.records.ListStages("")
	if err != nil {
		return nil, err
	}
	staged = slices.DeleteFunc(staged, func(r *stagerecord.Stage) bool { return r.Target.IsLocal() })
	s.locationHealth(&list, staged)
	if err := s.sessionsHealth(ctx, &list, staged); err != nil {
		return nil, err
	}
	if err := s.pathsHealth(ctx, &list, staged); err != nil {
		return nil, err
	}
	return list, s.serversHealth(ctx, &list, staged)
}

// sessionsHealth adds a condition for each iSCSI portal that has at least one lost session.
func (s *Service) sessionsHealth(ctx context.Context, list *conditions, staged []*stagerecord.Stage) error {
	type count struct{ all, lost int }
	portals := map[string]*count{}
	for _, r := range staged {
		a := s.attachers[r.Protocol]
		if r.Kind() == volume.Filesystem || a == nil {
			continue
		}
		err := a.Reachable(ctx, r.Target)
		if err != nil && !errors.Is(err, fault.Unavailable) {
			if errors.Is(err, fault.Precondition) {
				continue // no longer attached, for example after a reboot
			}
			return err
		}
		c := portals[serverOf(r.Target)]
		if c == nil {
			c = &count{}
			portals[serverOf(r.Target)] = c
		}
		c.all++
		if err != nil {
			c.lost++
		}
	}
	for _, portal := range slices.Sorted(maps.Keys(portals)) {
		switch c := portals[portal]; c.lost {
		case 0:
		case c.all:
			list.add(volume.Inaccessible, "PortalUnreachable", "every session with %s is lost (%d in total)", portal, c.lost)
		default:
			list.add(volume.Degraded, "SessionsLost", "%d of %d sessions with %s are lost", c.lost, c.all, portal)
		}
	}
	return nil
}

// serversHealth adds a condition for each NFS server that does not respond. It probes one
// mount per server, and runs the probes in parallel.
func (s *Service) serversHealth(ctx context.Context, list *conditions, staged []*stagerecord.Stage) error {
	table, err := s.mounter.Mounts(ctx)
	if err != nil {
		return err
	}
	paths := map[string]string{}
	for _, r := range staged {
		if at := s.findCurrentMount(table, r); at >= 0 && r.Kind() == volume.Filesystem {
			paths[nfsServerName(r.Target)] = table[at].Target
		}
	}
	var mu sync.Mutex
	unresponsive := map[string]error{}
	var all sync.WaitGroup
	for server, path := range paths {
		all.Go(func() {
			if timedOut, err := s.probeMount(ctx, server, path); timedOut {
				mu.Lock()
				unresponsive[server] = err
				mu.Unlock()
			}
		})
	}
	all.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	for _, server := range slices.Sorted(maps.Keys(unresponsive)) {
		list.add(volume.Inaccessible, "ServerNotResponding", "NFS server %s is not responding: %v", server, unresponsive[server])
	}
	return nil
}
