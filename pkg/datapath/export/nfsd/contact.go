package nfsd

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd/nfsconf"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Mount describes how a node will mount a volume.
type Mount struct {
	// Source is the filesystem's mount point on the storage host.
	Source string
	// Server is the address that the node connects to, and Addresses are the node's own.
	Server    netip.Addr
	Addresses []netip.Addr
	// Options are the user's mount options, one in each item.
	Options []string
}

// Contact implements export.Exporter.
func (e *Exporter) Contact(_ context.Context, v export.Volume, c export.Client) (map[string]string, error) {
	server := v.Portals[0].Addr()
	share, err := e.share(Mount{Source: v.Source, Server: server, Addresses: c.Node.Addresses, Options: c.MountOptions})
	if err != nil {
		return nil, err
	}
	return volume.PublishContext{Protocol: volume.NFS, Server: server.String(), Share: share}.Contact(), nil
}

// Admits implements export.Exporter. One address of the node is enough.
func (*Exporter) Admits(s export.Status, g export.Grant) bool {
	return slices.ContainsFunc(g.Addresses, func(a netip.Addr) bool { return slices.Contains(s.Clients, a.String()) })
}

// Name implements export.Exporter. The UUID is the export's fsid, and is part of its file's name.
func (*Exporter) Name(uuid string) string { return uuid }

// share returns the path that the node must mount.
func (e *Exporter) share(m Mount) (string, error) {
	s, err := e.settings.refresh()
	if err != nil {
		return "", err
	}
	share, err := s.ExportPath(m.Source)
	if err != nil {
		return "", err
	}
	if list := e.settings.server.Obstacles(s, m); len(list) > 0 {
		return "", fault.New(fault.Precondition, "the NFS server %s: %s", list[0].Found, list[0].Advice)
	}
	if wants := parseMountOptions(m.Options); !strings.HasPrefix(wants.version, "4") {
		return share, nil
	}
	table, err := e.etabCache.read(s.Etab)
	if err != nil {
		return "", err
	}
	// The error names no path, because the volume's user must not learn the host's other exports.
	if len(table.roots()) > 0 && !table.leadsTo(s.RootDir, share, m.Addresses) {
		return "", fault.New(fault.Precondition, "another export of the storage host has fsid=0, which hides all volumes from NFS 4: %s; `tarn check` names the export", RootExportAdvice)
	}
	return share, nil
}

// Obstacle is a setting of the NFS server that makes a mount fail.
type Obstacle struct {
	// Found completes a sentence that starts with "the NFS server".
	Found, Advice string
}

// Obstacles returns the reasons why the running server does not offer the version, port or
// address of a mount. It returns none for a stopped server.
func (s Server) Obstacles(set Settings, m Mount) []Obstacle {
	ports, err := s.read("portlist")
	versions, versionsErr := s.Versions()
	if err != nil || ports == "" {
		return nil
	}
	var list []Obstacle
	wants := parseMountOptions(m.Options)
	if disabled := disabledVersion(versions, wants.version); versionsErr == nil && disabled != "" {
		list = append(list, Obstacle{
			fmt.Sprintf("does not serve version %s (%s)", wants.version, versions),
			set.serverAdvice("vers"+disabled, "y") + ", or add a served version to the class's mountOptions, as in nfsvers=4.1",
		})
	}
	// An NFS 3 client asks rpcbind for the port.
	if strings.HasPrefix(wants.version, "4") && !wants.ownTransport && !slices.Contains(strings.Split(ports, "\n"), "tcp 2049") {
		advice := set.serverAdvice("port", "2049") + ", or add the port to the class's mountOptions"
		if !strings.Contains(ports, "tcp") {
			advice = set.serverAdvice("tcp", "y")
		}
		list = append(list, Obstacle{"does not listen on TCP port 2049", advice})
	}
	if hosts := set.Conf.Get("nfsd", "host").Text; m.Server.IsValid() && !mayListenOn(hosts, m.Server) {
		list = append(list, Obstacle{"does not listen on " + m.Server.String(), set.serverAdvice("host", hosts+","+m.Server.String())})
	}
	return list
}

// serverAdvice returns the advice to change a setting of [nfsd] in the file that sets it.
func (s Settings) serverAdvice(tag, value string) string {
	return fmt.Sprintf("set %s=%s in the section [nfsd] of %s and restart nfs-server", tag, value, cmp.Or(s.Conf.Get("nfsd", tag).File, nfsconf.File))
}

// disabledVersion returns the version that must be enabled to serve the wanted one, or "". The
// kernel lists disabled versions with a minus sign, and "-4" disables all minor versions.
func disabledVersion(versions, wanted string) string {
	major, _, _ := strings.Cut(wanted, ".")
	for _, v := range []string{major, wanted} {
		if slices.Contains(strings.Fields(versions), "-"+v) {
			return v
		}
	}
	return ""
}

// mayListenOn reports whether the setting `host` can include an address. Names are not resolved.
func mayListenOn(hosts string, server netip.Addr) bool {
	return slices.ContainsFunc(strings.Split(hosts, ","), func(host string) bool {
		a, err := netip.ParseAddr(strings.TrimSpace(host))
		return err != nil || a.IsUnspecified() || a == server
	})
}

// wanted is what a node's mount needs from the server.
type wanted struct {
	// version is "4" if the client negotiates the minor version.
	version string
	// ownTransport is true if the options select another port or protocol than 2049/tcp.
	ownTransport bool
}

// parseMountOptions reads the options of nfs(5). Without a version, nodes use 4.2.
func parseMountOptions(options []string) wanted {
	var w wanted
	var minor string
	for _, option := range options {
		switch name, value, _ := strings.Cut(option, "="); name {
		case "vers", "nfsvers":
			w.version = value
		case "v2", "v3", "v4", "v4.0", "v4.1", "v4.2":
			w.version = name[1:]
		case "minorversion":
			minor = value
		case "port", "rdma":
			w.ownTransport = true
		case "proto":
			w.ownTransport = w.ownTransport || !strings.HasPrefix(value, "tcp")
		}
	}
	switch {
	case minor != "" && (w.version == "" || w.version == "4"):
		w.version = "4." + minor
	case w.version == "":
		w.version = "4.2"
	}
	return w
}
