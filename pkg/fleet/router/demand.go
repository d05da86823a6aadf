package router

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config/label"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/offer"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// demand is what a request asks of a pool.
type demand struct {
	// parameters are normalized, and lack the selector.
	parameters map[string]string
	// pool is the named or the default pool. If it is empty, selector applies.
	pool     string
	selector label.Selector
	// variants has the parameters for each protocol that the request allows. parseDemand sets it only with a selector.
	variants []class.Variant
	// zones lists the acceptable zones. If it is empty, each zone is acceptable.
	zones []string
	// caps is never empty.
	caps []volume.Capability
	// hasSource is true for a clone or a restore, which can take its KMS and its key from the source.
	hasSource bool
	// consumer is set only for a creation whose pool can depend on it.
	consumer consumer
}

// parseDemand validates as much of a request as the choice of a pool needs. The host validates the rest.
func (r *Router) parseDemand(parameters, mutable map[string]string, caps []volume.Capability, requisite ...*csi.Topology) (d demand, err error) {
	if d.parameters, err = class.Normalize(parameters, append(class.KnownParameters(), class.ParamSelector)); err != nil {
		return d, err
	}
	d.zones, d.caps = zonesOf(requisite), caps
	if len(caps) == 0 {
		d.caps = []volume.Capability{{Type: volume.Mount}}
	}
	var names []string
	for _, p := range r.hosts.Pools() {
		names = append(names, p.Name)
	}
	pool, hasPool := d.parameters[class.ParamPool]
	selector, hasSelector := d.parameters[class.ParamSelector]
	switch {
	case hasPool && hasSelector:
		return d, fault.New(fault.Invalid, "the parameters pool and poolSelector exclude each other: remove one of them")
	case hasPool && !slices.Contains(names, pool):
		return d, fault.New(fault.Invalid, "parameter pool: no pool %q is configured; the pools are %s", volume.Printable(pool), volume.ShortList(names))
	case !hasSelector:
		d.pool = cmp.Or(pool, names[0])
		return d, nil
	}
	if d.selector, err = label.Parse(selector); err != nil {
		return d, fmt.Errorf("parameter poolSelector: %w", err)
	}
	delete(d.parameters, class.ParamSelector)
	d.variants, err = class.NewRules(names, volume.Protocols(), "").Variants(d.parameters, mutable, caps)
	return d, err
}

// zonesOf returns the zone of each topology. It is "" for nodes without a zone.
func zonesOf(list []*csi.Topology) (zones []string) {
	for _, t := range list {
		if len(t.GetSegments()) > 0 {
			zones = append(zones, t.GetSegments()[volume.ZoneKey])
		}
	}
	return zones
}

// parametersFor returns the parameters to send to the host of a pool.
func (d demand) parametersFor(pool string) map[string]string {
	return class.Merge(d.parameters, map[string]string{class.ParamPool: pool})
}

// checkSettings returns fault.Exhausted if the configuration of a pool rules out a new volume. With that
// error, Kubernetes schedules the pod again.
func (d demand) checkSettings(p hosts.Pool) error {
	switch {
	case p.Cordoned:
		return fault.New(fault.Exhausted, "pool %q is cordoned and takes no new volumes", p.Name)
	case p.Zone != "" && len(d.zones) > 0 && !slices.Contains(d.zones, p.Zone):
		return fault.New(fault.Exhausted, "pool %q is in zone %s, which the request does not allow", p.Name, p.Zone)
	}
	return nil
}

// paramsIn returns the first variant that the host of a pool can serve.
func (d demand) paramsIn(p hosts.Pool, limits offer.Limits) (params class.Params, err error) {
	for _, v := range d.variants {
		if v.NeedsSource && (!slices.Contains(p.Protocols, v.Params.Protocol) || !d.hasSource && len(p.Protocols) > 1) {
			continue
		}
		params = v.Params
		switch needsKey := params.Encrypted && !d.hasSource; {
		case limits.NoVolumes != "", limits.NoFilesystems != "" && params.Kind() == volume.Filesystem:
			err = fmt.Errorf("the parent dataset of pool %q has %s", p.Name, cmp.Or(limits.NoVolumes, limits.NoFilesystems))
		case !slices.Contains(p.Protocols, params.Protocol):
			err = fmt.Errorf("pool %q is not served over %s", p.Name, params.Protocol)
		case params.Encrypted && len(p.KMS) == 0, params.KMS != "" && !slices.Contains(p.KMS, params.KMS):
			err = fmt.Errorf("the host of pool %q lacks the KMS for this class", p.Name)
		case needsKey && params.KMS == "" && len(p.KMS) > 1:
			err = fault.New(fault.Invalid, "the host of pool %q has more than one KMS, so the class needs the parameter kms", p.Name)
		case needsKey && slices.Contains(limits.FailingKMS, cmp.Or(params.KMS, p.KMS[0])):
			err = fmt.Errorf("the KMS on the host of pool %q is unhealthy", p.Name)
		case v.Policy.Backup != "" && limits.BackupTargets != nil && !slices.Contains(limits.BackupTargets, v.Policy.Backup):
			err = fmt.Errorf("the host of pool %q lacks the backup target of this class", p.Name)
		case params.HasCredentials() && p.KeyErr != nil:
			err = p.KeyErr
		default:
			return params, nil
		}
	}
	return params, err
}
