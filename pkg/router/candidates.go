package router

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/router/hosts"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// candidate is a pool that can take a new volume now.
type candidate struct {
	hosts.Pool
	params    class.Params
	freeBytes int64
}

// matching returns the pools whose labels match the selector.
func (r *Router) matching(d demand) []hosts.Pool {
	return slices.DeleteFunc(slices.Clone(r.hosts.Pools()), func(p hosts.Pool) bool { return !d.selector.Matches(p.Labels) })
}

// candidates returns those of the pools that meet the demand. If the list is empty, the error gives the reasons.
func (r *Router) candidates(d demand, pools []hosts.Pool) ([]candidate, error) {
	if len(pools) == 0 {
		return nil, fault.New(fault.Invalid, "parameter poolSelector matches no pool: compare it with the labels in router.pools")
	}
	var list []candidate
	var reasons []string
	for _, p := range pools {
		if c, err := r.consider(d, p); err != nil {
			reasons = append(reasons, err.Error())
		} else {
			list = append(list, c)
		}
	}
	if len(list) == 0 {
		// No request has been sent, so the error can be final, and the pod can go to another zone.
		return nil, fault.New(fault.Exhausted, "no pool can take the volume: %s", volume.ShortList(reasons))
	}
	return list, nil
}

func (r *Router) consider(d demand, p hosts.Pool) (candidate, error) {
	space := r.space.of(p.Name)
	if err := cmp.Or(d.checkSettings(p), p.Err, space.err); err != nil {
		return candidate{}, err
	}
	if p.Host.IsStalled(csi.Controller_CreateVolume_FullMethodName) {
		return candidate{}, fmt.Errorf("the host of pool %q is still creating earlier volumes", p.Name)
	}
	params, err := d.paramsIn(p)
	return candidate{p, params, space.freeBytes}, err
}

// rank returns the names of the candidates, best first. Pools with room for the volume come first, and among
// them those in a preferred zone. Otherwise the order is random, and weighted by free space. Always taking the
// emptiest pool would send a whole burst of claims to one host, because new thin volumes take no space.
func rank(list []candidate, bytes int64, preferred []string) (names []string) {
	keys := map[string][]float64{}
	for _, c := range list {
		isFull, distance := 0, 0
		if c.freeBytes == 0 || c.params.MaxSize(c.freeBytes) < bytes {
			isFull = 1
		}
		if c.Zone != "" {
			if distance = slices.Index(preferred, c.Zone); distance < 0 {
				distance = len(preferred)
			}
		}
		// The smallest of exponential variables is each one with a probability proportional to its rate.
		keys[c.Name] = []float64{float64(isFull), float64(distance), rand.ExpFloat64() / float64(max(c.freeBytes, 1))}
		names = append(names, c.Name)
	}
	slices.SortFunc(names, func(a, b string) int { return slices.Compare(keys[a], keys[b]) })
	return names
}
