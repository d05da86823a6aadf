package nvmet

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// ClosePortals implements export.Gate.
func (e *Exporter) ClosePortals(_ context.Context, portals []netip.AddrPort) (err error) {
	for _, portal := range portals {
		err = errors.Join(err, e.closePortal(portal))
	}
	return err
}

func (e *Exporter) closePortal(portal netip.AddrPort) error {
	if err := e.cfg.Firewall.Close(portal); err != nil {
		err = fault.New(fault.Unavailable, "%w: NVMe needs CAP_NET_ADMIN and the modules nf_tables and nft_reject_inet: provide them, or use iSCSI", err)
		e.gateErrors.Store(portal, err)
		return err
	}
	e.gateErrors.Delete(portal)
	return nil
}

// CloseIdlePortals implements export.Gate. It also renews the rules that an earlier process has left.
func (e *Exporter) CloseIdlePortals(ctx context.Context, portals []netip.AddrPort) (err error) {
	for _, portal := range portals {
		links, listErr := e.begin(ctx).linksAt(portal, true)
		isClosed, readErr := e.cfg.Firewall.IsClosed(portal)
		if _, hasFailed := e.gateErrors.Load(portal); len(links) == 0 || isClosed || hasFailed {
			err = errors.Join(err, e.closePortal(portal))
		}
		err = errors.Join(err, listErr, readErr)
	}
	return err
}

// OpenPortals implements export.Gate. A portal stays closed while the host lacks its address and the
// other portals serve a volume.
func (e *Exporter) OpenPortals(ctx context.Context, portals []netip.AddrPort) (err error) {
	c := e.begin(ctx)
	for _, portal := range portals {
		isClosed, stepErr := e.cfg.Firewall.IsClosed(portal)
		if isClosed {
			stepErr = c.withLock(func() error { return c.completeAndOpen(portal, portals) })
		}
		if !errors.Is(stepErr, unix.EADDRNOTAVAIL) {
			err = errors.Join(err, stepErr)
		}
	}
	return err
}

// completeAndOpen adds the links that only the pool's other portals have. They are missing if the
// address appeared while the pool was being restored.
func (c call) completeAndOpen(portal netip.AddrPort, all []netip.AddrPort) error {
	have, err := c.linksAt(portal, false)
	if err != nil {
		return err
	}
	for _, other := range all {
		links, err := c.linksAt(other, false)
		if err != nil {
			return err
		}
		for _, nqn := range slices.DeleteFunc(links, func(nqn string) bool { return slices.Contains(have, nqn) }) {
			if err := c.link(portal, nqn); err != nil {
				return err
			}
		}
	}
	return c.cfg.Firewall.Open(portal)
}

// linksAt returns the subsystems that a portal serves. Those of foreign ports are optional.
func (c call) linksAt(portal netip.AddrPort, withForeign bool) (all []string, err error) {
	ports, err := c.ports()
	for _, p := range ports {
		covers := p.portal == portal || p.portal.Addr().IsUnspecified() && p.portal.Port() == portal.Port()
		if covers && (p.isOurs || withForeign) {
			links, listErr := c.names(p.links(), configfs.Link, "")
			all, err = append(all, links...), errors.Join(err, listErr)
		}
	}
	return all, err
}
