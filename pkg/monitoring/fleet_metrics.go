package monitoring

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/tarn-csi/tarn/pkg/status"
)

// hostLabel is not "host", which many scrape jobs set.
const hostLabel = "storage_host"

var (
	routerHostUp   = desc("tarn_router_host_up", "1 if the storage host answers this router.", hostLabel)
	routerLeader   = desc("tarn_router_leader", "1 if this router exports the metrics of the storage hosts and sends their events.")
	routerLocation = desc("tarn_router_pool_location", "1 for the status of the pool's location: located, nowhere, unknown, conflict.", "pool", "status")
	routerUnbound  = desc("tarn_router_unbound_placements", "Placement Leases that have had no PersistentVolume for an hour.", "pool")
)

func (s sink) fleet(f status.Fleet) {
	s.gauge(routerLeader, boolValue(f.IsLeader))
	for _, h := range f.Hosts {
		s.gauge(routerHostUp, boolValue(h.Err == nil), h.Server)
	}
	for _, p := range f.Pools {
		for _, at := range locationStatuses {
			s.gauge(routerLocation, boolValue(p.Status == at), p.Name, string(at))
		}
		s.gauge(routerUnbound, float64(len(p.Unbound)), p.Name)
	}
}

// Families holds the metrics that a router exports for a storage host.
type Families []*dto.MetricFamily

// hostCollector describes no metrics, because those of a router already have hostLabel.
type hostCollector struct{ stateCollector }

func (hostCollector) Describe(chan<- *prometheus.Desc) {}

// Gather returns the state of a storage host as metrics, labeled with its address in the router.
func (s Sources) Gather(address string) (Families, error) {
	registry := prometheus.NewRegistry()
	if err := prometheus.WrapRegistererWith(prometheus.Labels{hostLabel: address}, registry).Register(hostCollector{stateCollector{s}}); err != nil {
		return nil, err
	}
	return registry.Gather()
}

// gather returns the daemon's own metrics, followed by those of a router's hosts. Unlike
// prometheus.Gatherers, it accepts help texts that differ between versions.
func (m *Metrics) gather() ([]*dto.MetricFamily, error) {
	all, err := m.registry.Gather()
	if m.hosts == nil {
		return all, err
	}
	byName := map[string]*dto.MetricFamily{}
	for _, f := range all {
		byName[f.GetName()] = f
	}
	for _, ofHost := range m.hosts() {
		for _, relayed := range ofHost {
			f := byName[relayed.GetName()]
			if f == nil {
				f = &dto.MetricFamily{Name: relayed.Name, Help: relayed.Help, Type: relayed.Type}
				all, byName[f.GetName()] = append(all, f), f
			}
			f.Metric = append(f.Metric, relayed.Metric...)
		}
	}
	return all, err
}
