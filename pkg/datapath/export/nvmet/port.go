package nvmet

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

const (
	// A port's only name is a 16-bit ID. The instance derives a few candidates from the portal, which
	// identifies its own ports. They avoid the low IDs that people choose.
	firstPortID, portIDCount, portCandidates = 0x4000, 0x8000, 4

	// maxTransfer limits requests to 2^8 pages, which is 1 MiB. Older kernels lack the attribute.
	maxTransfer = "8"
)

// port listens at its portal while it has a link to a subsystem.
type port struct {
	id string
	// portal is invalid if the port is incomplete or has another transport.
	portal          netip.AddrPort
	isBlank, isOurs bool
}

func (p port) dir() string   { return portsDir + p.id }
func (p port) links() string { return p.dir() + "/subsystems/" }

func (e *Exporter) portIDs(portal netip.AddrPort) (ids []string) {
	sum := sha256.Sum256([]byte(e.tag + portal.String()))
	for i := range portCandidates {
		ids = append(ids, strconv.Itoa(firstPortID+int(binary.BigEndian.Uint16(sum[2*i:]))%portIDCount))
	}
	return ids
}

// ports returns all ports of the host.
func (c call) ports() (list []port, err error) {
	ids, err := c.names(portsDir, configfs.Directory, "")
	for _, id := range ids {
		p := port{id: id}
		read := func(name string) string {
			value, readErr := c.tree.Read(p.dir() + "/" + name)
			err = errors.Join(err, readErr)
			return value
		}
		transport := read("addr_trtype")
		p.isBlank = transport == ""
		if portal, invalid := netip.ParseAddrPort(net.JoinHostPort(read("addr_traddr"), read("addr_trsvcid"))); invalid == nil && transport == "tcp" {
			p.portal, p.isOurs = portal, slices.Contains(c.portIDs(portal), id)
		}
		list = append(list, p)
	}
	return list, err
}

// linkedPorts returns the ports that serve a subsystem. It reads through each link, because listing
// a port takes a system call for each subsystem.
func (c call) linkedPorts(ports []port, nqn string) (linked []port, err error) {
	for _, p := range ports {
		value, err := c.tree.Read(p.links() + nqn + "/attr_allow_any_host")
		if err != nil {
			return nil, err
		}
		if value != "" {
			linked = append(linked, p)
		}
	}
	return linked, nil
}

func ownPortAt(portal netip.AddrPort) func(port) bool {
	return func(p port) bool { return p.isOurs && p.portal == portal }
}

func (c call) withLock(fn func() error) error {
	release, err := c.lock.Acquire(c.ctx)
	if err != nil {
		return err
	}
	defer release()
	return fn()
}

// ensureLinks serves a subsystem at exactly the given portals, except for those whose address is missing.
func (c call) ensureLinks(nqn string, portals []netip.AddrPort) error {
	return c.withLock(func() error {
		ports, err := c.ports()
		if err != nil {
			return err
		}
		linked, err := c.linkedPorts(ports, nqn)
		if err != nil {
			return err
		}
		for _, p := range ports {
			isWanted := p.isOurs && slices.Contains(portals, p.portal)
			isRemoval := len(portals) == 0 // it visits every port, to complete an interrupted removal
			isStale := !isWanted && slices.Contains(linked, p)
			if isRemoval || isStale {
				if err := c.unlink(p, nqn); err != nil {
					return err
				}
			}
		}
		var missing []error
		for _, portal := range portals {
			if slices.ContainsFunc(linked, ownPortAt(portal)) {
				continue
			}
			if err := c.link(portal, nqn); errors.Is(err, unix.EADDRNOTAVAIL) {
				missing = append(missing, err)
			} else if err != nil {
				return err
			}
		}
		if len(missing) == len(portals) {
			return errors.Join(missing...)
		}
		return nil
	})
}

// link needs the lock. Its error matches unix.EADDRNOTAVAIL if the host lacks the address.
func (c call) link(portal netip.AddrPort, nqn string) error {
	if err, failed := c.gateErrors.Load(portal); failed {
		return err.(error)
	}
	p, err := c.ensurePort(portal)
	if err != nil {
		return err
	}
	switch err = c.tree.Symlink(subsystemsDir+nqn, p.links()+nqn); {
	case err == nil || errors.Is(err, fs.ErrExist):
		c.unbound.Delete(portal)
		return nil
	case errors.Is(err, unix.EADDRNOTAVAIL):
		if _, isLogged := c.unbound.LoadOrStore(portal, true); !isLogged {
			c.cfg.Log.WithField("portal", portal.String()).Warn("cannot serve NVMe at an address that this host lacks")
		}
		return fault.New(fault.Unavailable, "cannot listen at %s: %w: add the address to this host, or correct pools.addresses", portal, unix.EADDRNOTAVAIL)
	case errors.Is(err, unix.EADDRINUSE):
		return fault.New(fault.Precondition, "another target or program listens at %s: set another pools.nvmePort", portal)
	}
	return err
}

// unlink also removes an unused port of this instance. It needs the lock.
func (c call) unlink(p port, nqn string) error {
	if err := c.tree.Unlink(p.links() + nqn); err != nil || !p.isOurs {
		return err
	}
	if err := c.tree.Rmdir(p.dir()); !errors.Is(err, unix.ENOTEMPTY) {
		return err
	}
	return nil
}

func (c call) ensurePort(portal netip.AddrPort) (port, error) {
	ports, err := c.ports()
	if err != nil {
		return port{}, err
	}
	if i := slices.IndexFunc(ports, ownPortAt(portal)); i >= 0 {
		return ports[i], nil
	}
	for _, id := range c.portIDs(portal) {
		if !slices.ContainsFunc(ports, func(p port) bool { return p.id == id && !p.isBlank }) {
			p := port{id: id, portal: portal, isOurs: true}
			return p, c.createPort(p)
		}
	}
	return port{}, fault.New(fault.Precondition, "the port IDs for %s are in use: set another pools.nvmePort", portal)
}

// createPort writes the transport last, so that an interrupted call leaves a blank port.
func (c call) createPort(p port) error {
	if err := c.tree.MkdirShared(p.dir()); err != nil {
		return err
	}
	if err := c.write(p.dir(), setting{"param_mdts", maxTransfer}); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	family := "ipv4"
	if p.portal.Addr().Is6() {
		family = "ipv6"
	}
	return c.write(p.dir(), setting{"addr_adrfam", family}, setting{"addr_traddr", p.portal.Addr().String()},
		setting{"addr_trsvcid", strconv.Itoa(int(p.portal.Port()))}, setting{"addr_trtype", "tcp"})
}
