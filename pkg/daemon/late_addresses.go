package daemon

import (
	"net"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// lateAddresses corrects the reports of a daemon that has started before its network. Its pools then
// keep the addresses of all hosts, and nodes would send their NFS traffic to the first one.
type lateAddresses struct {
	own func() ([]netip.Addr, error)
	// keys holds the reports with several addresses, of which this host lacked some at the start.
	keys []directory.Key
}

func newLateAddresses(c config.Config, own func() ([]netip.Addr, error)) (lateAddresses, error) {
	l := lateAddresses{own: own}
	now, err := own()
	for _, p := range c.Pools {
		// The configuration has already dropped the other hosts' addresses if it found one of this host.
		if len(p.Addresses) == 1 || !slices.ContainsFunc(p.Addresses, func(a string) bool { return !isAmong(now, a) }) {
			continue
		}
		for _, protocol := range c.Protocols {
			// NFS has one path, which must work.
			if protocol == volume.NFS || !c.HasListedPaths(p) {
				l.keys = append(l.keys, directory.Key{Pool: p.Name, Protocol: protocol})
			}
		}
	}
	return l, err
}

// narrow removes the addresses of other hosts from each report, once this host has one of them.
func (l lateAddresses) narrow(reports []directory.Report) error {
	if len(l.keys) == 0 {
		return nil
	}
	now, err := l.own()
	for i, r := range reports {
		kept := slices.DeleteFunc(slices.Clone(r.Addresses), func(endpoint string) bool {
			host, _, err := net.SplitHostPort(endpoint)
			return err != nil || !isAmong(now, host)
		})
		if len(kept) > 0 && slices.Contains(l.keys, r.Key) {
			reports[i].Addresses = kept
		}
	}
	return err
}

func isAmong(addresses []netip.Addr, text string) bool {
	a, err := volume.ParseAddress(text)
	return err == nil && slices.Contains(addresses, a)
}
