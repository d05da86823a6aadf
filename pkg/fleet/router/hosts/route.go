package hosts

import "github.com/tarn-csi/tarn/pkg/base/fault"

// Route is where a running router sends the calls for a pool. It has either the host's Server, or a Refusal.
type Route struct {
	Server  string `json:"server,omitempty"`
	Refusal string `json:"refusal,omitempty"`
}

// Routes returns the route of each pool.
func (s *Set) Routes() map[string]Route {
	routes := map[string]Route{}
	for _, p := range s.Pools() {
		if p.Host != nil {
			routes[p.Name] = Route{Server: p.Host.Server}
		} else {
			routes[p.Name] = Route{Refusal: p.Err.Error()}
		}
	}
	return routes
}

// Confirm makes a pool unavailable unless the running router sends its calls to the same host. A command's own set is
// new, so it would accept a copy from before a promotion while the promoted host is silent.
func (p Pool) Confirm(routes map[string]Route) Pool {
	switch r, isKnown := routes[p.Name]; {
	case !isKnown, p.Host == nil, p.Host.Server == r.Server:
	case r.Refusal != "":
		p.Host, p.Err = nil, fault.New(fault.Unavailable, "%s", r.Refusal)
	default:
		p.Host, p.Err = nil, fault.New(fault.Unavailable, "pool %q is on %s, but the router uses the host at %s: see `tarn directory`, and retry", p.Name, p.Host.Name, r.Server)
	}
	return p
}
