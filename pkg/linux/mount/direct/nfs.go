package direct

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
)

// nfsOptions holds the options of an NFS mount.
type nfsOptions struct {
	// versions lists the values of "vers" to try, in order.
	versions []string
	// network is "ip4" or "ip6" if the option "proto" demands an address family, and otherwise "ip".
	network string
	// data lists the other options for the kernel.
	data []string
}

// parseNFS interprets the options that mount.nfs(8) handles itself (utils/mount/stropts.c in
// nfs-utils).
func parseNFS(list []string) (nfsOptions, error) {
	o := nfsOptions{network: "ip"}
	version, minor := "4", ""
	for _, option := range list {
		name, value, _ := strings.Cut(option, "=")
		switch name {
		case "vers", "nfsvers":
			version = value
		case "v2", "v3", "v4", "v4.0", "v4.1", "v4.2":
			version = name[1:]
		case "minorversion":
			minor = value
		case "addr", "bg", "fg", "retry": // the orchestrator retries a failed mount
		case "sloppy": // applies only to the options that follow it
			o.data = slices.Insert(o.data, 0, option)
		default:
			o.data = append(o.data, option)
		}
		switch {
		case name == "sec" && strings.Contains(value, "krb5"):
			return nfsOptions{}, needsHostPrograms("Kerberos", "remove the mount option sec")
		case name == "xprtsec" && value != "none":
			return nfsOptions{}, needsHostPrograms("NFS with TLS", "remove the mount option xprtsec")
		case name == "proto" && strings.HasSuffix(value, "6"):
			o.network = "ip6"
		case name == "proto":
			o.network = "ip4"
		}
	}
	switch {
	case version == "2" || version == "3":
		return nfsOptions{}, needsHostPrograms("NFS "+version, "use the mount option vers=4.2")
	case version != "4":
		o.versions = []string{version}
	case minor != "":
		o.versions = []string{"4." + minor}
	default:
		// The kernel would take "4" for 4.0, which cannot follow a pool to another host.
		o.versions = []string{"4.2", "4.1"}
	}
	return o, nil
}

func needsHostPrograms(feature, alternative string) error {
	return fault.New(fault.Precondition, "%s needs the node's mount and mount.nfs: %s, or %s", feature, distro.OfHost().Install("mount.nfs"), alternative)
}

// mountNFS tries each address of the server, because the kernel does not resolve names.
func (m *Mounter) mountNFS(ctx context.Context, call kernel.Mount, list []string) error {
	o, err := parseNFS(list)
	if err != nil {
		return err
	}
	server, _, _ := strings.Cut(call.Source, ":/")
	addresses, err := m.resolve(ctx, o.network, strings.Trim(server, "[]"))
	if err != nil {
		return err
	}
	for _, address := range addresses {
		for _, version := range o.versions {
			call.Data = strings.Join(slices.Concat(o.data, []string{"vers=" + version, "addr=" + address.Unmap().String()}), ",")
			if err = m.mount(ctx, call); !errors.Is(err, unix.EPROTONOSUPPORT) {
				break
			}
		}
		if !slices.ContainsFunc(addressErrors, func(errno error) bool { return errors.Is(err, errno) }) {
			break
		}
	}
	return explainNFS(err)
}

// addressErrors are the errors after which another address of the server can still work. An export
// may admit only one of the node's addresses, and NFS 4 then hides it from the others.
var addressErrors = []error{unix.ECONNREFUSED, unix.EHOSTUNREACH, unix.ENETUNREACH, unix.EADDRNOTAVAIL, unix.ETIMEDOUT, unix.EACCES, unix.ENOENT}

// resolve returns at least one address of the server, or an error.
func (m *Mounter) resolve(ctx context.Context, network, server string) ([]netip.Addr, error) {
	if address, err := netip.ParseAddr(server); err == nil {
		if network != "ip" && address.Unmap().Is4() != (network == "ip4") {
			return nil, fault.New(fault.Precondition, "the mount option proto does not match the address %s: remove the option, or use tcp for IPv4 and tcp6 for IPv6", server)
		}
		return []netip.Addr{address}, nil
	}
	addresses, err := m.lookup(ctx, network, server)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		return nil, fault.New(fault.Unavailable, "cannot resolve the NFS server's name: %w", err)
	case len(addresses) == 0:
		return nil, fault.New(fault.Unavailable, "the NFS server %s has no address", server)
	}
	return addresses, nil
}

// explainNFS adds the meaning that an error number has for an NFS mount.
func explainNFS(err error) error {
	switch {
	case errors.Is(err, unix.EACCES), errors.Is(err, unix.ENOENT):
		return fmt.Errorf("the server does not export the share to this node: %w", err)
	case errors.Is(err, unix.EPROTONOSUPPORT):
		return fmt.Errorf("the server or the node's kernel does not support the NFS version or transport: %w", err)
	}
	return err
}
