package redirect

import (
	"crypto/sha256"
	"net/netip"
)

// maxPaths equals the limit for the portals of a publish context.
const maxPaths = 16

// pathNetwork has an address for each path of each pool. The last four bits are the number of the path.
var pathNetwork = netip.MustParsePrefix("127.128.0.0/10")

// IsPath reports whether a loopback address belongs to one of several paths.
func IsPath(local netip.Addr) bool { return pathNetwork.Contains(local) }

// pathAddress must never change between versions, like address.
func (s *Server) pathAddress(pool string, n int) netip.Addr {
	sum := sha256.Sum256([]byte(s.instance + "/" + pool))
	return netip.AddrFrom4([4]byte{127, 128 | sum[0]&63, sum[1], sum[2]&^(maxPaths-1) | byte(n)})
}

// portalsAt returns the portals to which a loopback address leads. Path n always leads to portal n, or all
// paths could end up on one link. If the host has fewer portals, paths share them.
func portalsAt(local netip.Addr, all []netip.AddrPort) []netip.AddrPort {
	if !IsPath(local) || len(all) == 0 {
		return all
	}
	n := int(local.As4()[3]) % maxPaths % len(all)
	return all[n : n+1]
}

// Path is a portal of a pool, and the loopback portal that redirects to it.
type Path struct{ Local, Remote netip.AddrPort }

// OpenPaths starts to answer logins for each current portal of a pool.
func (s *Server) OpenPaths(pool string) ([]Path, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	paths := make([]Path, min(len(s.portals[pool]), maxPaths))
	for n := range paths {
		paths[n] = Path{netip.AddrPortFrom(s.pathAddress(pool, n), s.port), s.portals[pool][n]}
		if err := s.open(paths[n].Local, pool); err != nil {
			return nil, err
		}
	}
	return paths, nil
}
