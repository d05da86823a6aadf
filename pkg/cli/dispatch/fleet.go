// Package dispatch passes an operator's command to the right storage hosts, and merges their answers. It runs in the
// command's own process, and keeps no state. Package api is the other end.
//
// A list shows what the reachable hosts have, and its error names the others. A change never guesses: it is refused if
// a pool that cannot be read might hold the volume that is meant.
package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// answerTimeout limits a call that a host answers from memory, including the TLS handshake.
	answerTimeout = 15 * time.Second
	// listTimeout limits a call that reads pools.
	listTimeout = 2 * time.Minute
)

// Host is a storage host.
type Host struct {
	// Name comes from the list of hosts, or else from the host. Without either, it is the host's address.
	Name string
	// Served lists the pools of the fleet that the host serves.
	Served []string
	// Err is set if the host is silent. It names the command to run there, and Info is then empty.
	Err error
	api.Info

	transport admin.Transport
}

// Fleet is the storage hosts of a router at one time, or the local host alone.
type Fleet struct {
	Hosts []*Host
	// Pools has the order of the configuration.
	Pools []string
	// unserved has each configured pool, with the reason why no host serves it, or nil.
	unserved map[string]error
	// foreign lists the pools of the hosts that the router's configuration lacks. Any host can see their backups.
	foreign []string
	// reading maps a backup target to a host that is restoring from it.
	reading map[string]string
	isLocal bool
}

// Open contacts the hosts of a router. nameOf returns the configured name for a host's address, or "". command is the
// line that a user can run on a host that cannot be called. routes is nil if the router's daemon does not run.
func Open(ctx context.Context, set *hosts.Set, routes map[string]hosts.Route, nameOf func(server string) string, command string) *Fleet {
	f := &Fleet{unserved: map[string]error{}, reading: map[string]string{}}
	var pools []hosts.Pool
	for _, p := range set.Pools() {
		p = p.Confirm(routes)
		pools = append(pools, p)
		f.Pools, f.unserved[p.Name] = append(f.Pools, p.Name), p.Err
	}
	machines := set.Hosts()
	for _, machine := range machines {
		h := &Host{Name: cmp.Or(nameOf(machine.Server), machine.Name), transport: link.Commands(machine)}
		for _, p := range pools {
			if p.Host != nil && p.Host.Is(machine) {
				h.Served = append(h.Served, p.Name)
			}
		}
		f.Hosts = append(f.Hosts, h)
	}
	_, errs := each(f.Hosts, func(h *Host) (admin.None, error) { return admin.None{}, h.readInfo(ctx) })
	for i, h := range f.Hosts {
		h.Err = explainAbsence(h, errs[i], command)
		f.foreign = append(f.foreign, without(h.Pools, f.Pools)...)
		for _, target := range h.Reading {
			f.reading[target] = h.Name
		}
		for _, p := range pools {
			if p.Err != nil && h.Err != nil && slices.Contains(p.Hosts, machines[i].Server) {
				f.unserved[p.Name] = fault.New(fault.Unavailable, "pool %q is unavailable: %w", p.Name, h.Err)
			}
		}
	}
	return f
}

// OpenLocal returns the fleet that has only the daemon behind an admin socket.
func OpenLocal(ctx context.Context, name, socket string) (*Fleet, error) {
	h := &Host{Name: name, transport: admin.Socket(socket)}
	err := h.readInfo(ctx)
	h.Served = without(h.Pools, h.AbsentPools)
	return &Fleet{Hosts: []*Host{h}, Pools: h.Served, isLocal: true}, err
}

func (h *Host) readInfo(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	h.Info, err = api.GetInfo.CallOver(ctx, h.transport, admin.None{}, nil)
	return err
}

func explainAbsence(h *Host, err error, command string) error {
	if err == nil {
		return nil
	}
	return fault.New(fault.Unavailable, "host %s does not answer (%v): run `%s` there", h.Name, err, command)
}

// OnlyHost removes all hosts but one.
func (f *Fleet) OnlyHost(name string) error {
	var names []string
	for _, h := range f.Hosts {
		names = append(names, h.Name)
	}
	f.Hosts = slices.DeleteFunc(f.Hosts, func(h *Host) bool { return !strings.EqualFold(h.Name, strings.TrimSpace(name)) })
	if len(f.Hosts) != 1 {
		return fault.New(fault.Invalid, "--host is %q; it must be exactly one of %s", volume.Printable(name), strings.Join(names, ", "))
	}
	h := f.Hosts[0]
	f.Pools = slices.DeleteFunc(f.Pools, func(pool string) bool { return !slices.Contains(h.Pools, pool) })
	return h.Err
}

// hostOf returns the host that serves a pool, given as its name or as the ID of one of its volumes.
func (f *Fleet) hostOf(id string) (*Host, error) {
	pool := poolOf(id)
	for _, h := range f.Hosts {
		if slices.Contains(h.Served, pool) {
			return h, h.Err
		}
	}
	if err := f.unserved[pool]; err != nil {
		return nil, err
	}
	return nil, fault.New(fault.NotFound, "no selected host serves pool %q", volume.Printable(pool))
}

// idlePools returns the pools that must not change on a host. They include its copies from before a promotion.
func (h *Host) idlePools() []string { return without(h.Pools, h.Served) }

func poolOf(id string) string {
	pool, _, _ := strings.Cut(id, "/")
	return pool
}

func without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(unwanted, s) })
}

// call runs a method on a host. Its error names the host.
func call[Request, Report, Result any](ctx context.Context, h *Host, m admin.Method[Request, Report, Result], request Request, report func(Report)) (result Result, err error) {
	if h.Err != nil {
		return result, h.Err
	}
	if result, err = m.CallOver(ctx, h.transport, request, report); err != nil {
		err = fmt.Errorf("host %s: %w", h.Name, err)
	}
	return result, err
}

// callFor runs a method on the host of a volume or a pool.
func callFor[Request, Result any](ctx context.Context, f *Fleet, id string, m admin.Method[Request, admin.None, Result], request Request) (none Result, _ error) {
	h, err := f.hostOf(id)
	if err != nil {
		return none, err
	}
	result, err := call(ctx, h, m, request, nil)
	if err = cmp.Or(err, checkAnswer(h, result, poolOf(id))); err != nil {
		return none, err
	}
	return result, nil
}

// each works on all items at once. The results have the order of the items.
func each[Item, Result any](items []Item, work func(Item) (Result, error)) ([]Result, []error) {
	results, errs := make([]Result, len(items)), make([]error, len(items))
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() { results[i], errs[i] = work(item) })
	}
	all.Wait()
	return results, errs
}

// listPools joins the lists of the pools that can be read. The result is never nil, and the error names the other pools.
func listPools[Row any](ctx context.Context, f *Fleet, m api.PoolList[Row], pools ...string) ([]Row, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	lists, errs := each(pools, func(pool string) ([]Row, error) { return callFor(ctx, f, pool, m, pool) })
	return append([]Row{}, slices.Concat(lists...)...), errors.Join(slices.Compact(errs)...)
}
