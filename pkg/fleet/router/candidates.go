package router

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// candidate is a pool that can take a new volume now.
type candidate struct {
	hosts.Pool
	params class.Params
	// freeBytes includes trashBytes, whose use evicts deleted volumes.
	freeBytes, trashBytes int64
	// leastBytes is the size of the smallest volume.
	leastBytes int64
	reach      reach
}

// matching returns the pools whose labels match the selector.
func (r *Router) matching(d demand) []hosts.Pool {
	return slices.DeleteFunc(slices.Clone(r.hosts.Pools()), func(p hosts.Pool) bool { return !d.selector.Matches(p.Labels) })
}

// candidates returns those of the pools that meet the demand. If the list is empty, the error gives the reasons.
func (r *Router) candidates(d demand, pools []hosts.Pool) ([]candidate, error) {
	if len(pools) == 0 {
		return nil, fault.New(fault.Invalid, "parameter poolSelector matches no pool: compare it with the labels in hosts")
	}
	var list []candidate
	var reasons []string
	kind := fault.Invalid // until a pool has another reason than a mistake in the class
	for _, p := range pools {
		if c, err := r.consider(d, p); err != nil {
			if reasons = append(reasons, err.Error()); fault.Kind(err) != fault.Invalid {
				kind = fault.Exhausted
			}
		} else {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		// No request has been sent, so the error can be final, and the pod can go to another zone.
		return nil, fault.New(kind, "no pool can take the volume: %s", volume.ShortList(reasons))
	}
	return list, nil
}

func (r *Router) consider(d demand, p hosts.Pool) (candidate, error) {
	space := r.space.of(p.Name)
	if err := cmp.Or(d.checkSettings(p), p.Err, space.err, d.consumer.check(p.Name, space.limits)); err != nil {
		return candidate{}, err
	}
	if p.Host.IsStalled(csi.Controller_CreateVolume_FullMethodName) {
		return candidate{}, fmt.Errorf("the host of pool %q is still creating earlier volumes", p.Name)
	}
	params, err := d.paramsIn(p, space.limits)
	if err != nil {
		return candidate{}, err
	}
	least, _ := params.MinSize(d.caps)
	return candidate{Pool: p, params: params, freeBytes: space.freeBytes, trashBytes: space.limits.TrashBytes, leastBytes: least, reach: d.reachOf(space.limits)}, nil
}
