package publish

import (
	"context"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Protocols returns the enabled protocols, sorted.
func (pb *Publisher) Protocols() []string {
	var list []string
	for p := range pb.cfg.Exporters {
		list = append(list, p)
	}
	slices.Sort(list)
	return list
}

// ProtocolDisabledError returns the error for a volume whose protocol is disabled. subject
// describes the volume and starts the message.
func ProtocolDisabledError(subject, protocol string) error {
	return fault.New(fault.Precondition, "%s needs protocol %s, which is disabled: start tarn with --protocols %s", subject, protocol, protocol)
}

// Table holds the kernel's exports for one protocol.
type Table struct {
	ByUUID map[string]export.Status
	// Err and Down both hold the reason why the server is not ready. If the server is ready but its
	// exports cannot be listed, only Err is set.
	Err, Down error
	// Surveyed is the exporter that export.Surveyor has returned with this reading, or nil.
	Surveyed export.Exporter
}

// ReadTables returns the kernel's exports by protocol.
func (pb *Publisher) ReadTables(ctx context.Context) map[string]Table {
	all := map[string]Table{}
	for protocol, e := range pb.cfg.Exporters {
		x := Table{ByUUID: map[string]export.Status{}, Down: e.Ready(ctx)}
		if x.Err = x.Down; x.Err == nil {
			var list []export.Status
			if s, ok := e.(export.Surveyor); ok {
				list, x.Surveyed, x.Err = s.Survey(ctx)
			} else {
				list, x.Err = e.List(ctx)
			}
			for _, st := range list {
				x.ByUUID[st.UUID] = st
			}
		}
		all[protocol] = x
	}
	return all
}

// Exporters returns the enabled exporters of one kind, in the order of their protocols.
func (pb *Publisher) Exporters(kind volume.Kind) []export.Exporter {
	return pb.enabled(kind.Protocols())
}

func (pb *Publisher) enabled(protocols []string) []export.Exporter {
	var list []export.Exporter
	for _, protocol := range protocols {
		if e := pb.cfg.Exporters[protocol]; e != nil {
			list = append(list, e)
		}
	}
	return list
}

// UsesCredentials reports whether an enabled protocol needs a password from each node.
func (pb *Publisher) UsesCredentials() bool {
	return !pb.IsLocalOnly() && slices.ContainsFunc(pb.Protocols(), func(name string) bool { return volume.ProtocolNamed(name).Credentials })
}

// LiveClients returns the addresses of the clients that might be using a filesystem. It consults
// the kernel's exports in addition to the cached publications, because the cache is incomplete
// right after startup. The address 0.0.0.0 stands for an export to a network or a name, such as another driver's.
func (pb *Publisher) LiveClients(ctx context.Context) ([]netip.Addr, error) {
	list := pb.pools.Publications().FilesystemClients()
	for _, e := range pb.Exporters(volume.Filesystem) {
		clients, err := clientsOf(ctx, e)
		if err != nil {
			return nil, err
		}
		for _, client := range clients {
			if a, err := netip.ParseAddr(client); err == nil {
				list = append(list, a)
			} else {
				list = append(list, netip.IPv4Unspecified())
			}
		}
	}
	return list, nil
}

// clientsOf returns the clients of all exports of a server. It includes those of other driver
// instances. The NFS server has a single state record per client, so dropping that record would
// disrupt the client's mounts from every instance.
func clientsOf(ctx context.Context, e export.Exporter) ([]string, error) {
	exports, err := e.List(ctx)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot list the clients of other volumes: %w", err)
	}
	others, err := e.ListForeign(ctx)
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot list the exports of other instances: %w", err)
	}
	var clients []string
	for _, st := range exports {
		clients = append(clients, st.Clients...)
	}
	for _, other := range others {
		clients = append(clients, other.Client)
	}
	return clients, nil
}
