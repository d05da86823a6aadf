// Package wire defines the protocol between the directory's server and client: the encoding of
// a report, the status method and the timing of keepalives.
package wire

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/directory"
)

const (
	// StatusService has the unary method StatusMethod. The method takes an Empty
	// and returns a BytesValue that holds a directory.Answer as JSON.
	StatusService = "tarn.directory.v1.Directory"
	// StatusMethod returns the reports and the subscribers.
	StatusMethod = "Status"
	// RosterMethod has the same types, and returns the signed records about machines.
	RosterMethod = "Roster"

	// EndedMethod takes a BytesValue with a list of volume.Access as JSON, and returns those that have ended in the same form.
	EndedMethod = "Ended"
	// MaxAccesses limits the list in one call of EndedMethod.
	MaxAccesses = 200
	// Wildcard is the name that subscribes to all resources of a type.
	Wildcard = "*"

	// PingInterval is how often the server pings an idle connection.
	PingInterval = 2 * time.Second
	// SilenceLimit is how long either side waits for data before it closes the connection.
	SilenceLimit = 7 * time.Second

	metadataKey = "tarn"
	// noAddress is the placeholder endpoint of an unhealthy pool that has no address. Every
	// report needs an endpoint, because in xDS v2 only endpoints can carry metadata.
	noAddress = "0.0.0.0:0"
)

// Encode returns a report as a ClusterLoadAssignment.
func Encode(r directory.Report) (*endpoint.ClusterLoadAssignment, error) {
	if err := validate(r); err != nil {
		return nil, err
	}
	identity := map[string]any{}
	for key, value := range r.Identity {
		identity[key] = value
	}
	fields := map[string]any{
		"pool": r.Pool, "protocol": r.Protocol, "state": string(r.State), "guid": r.GUID, "host": r.Host, "hostid": r.HostID, "identity": identity,
		"import": r.Import,
	}
	if len(r.GUIDs) > 0 {
		maps.Copy(fields, map[string]any{"generation": r.Generation, "term": r.Term, "guids": strings.Join(r.GUIDs, " "), "successor": r.Successor})
	}
	if r.RouterPort != 0 {
		fields["routerPort"] = r.RouterPort
	}
	if len(r.Replaces) > 0 {
		fields["replaces"] = strings.Join(r.Replaces, " ")
	}
	if r.HasFailover {
		fields["failover"] = true
	}
	if r.IsLeaving {
		fields["leaving"] = true
	}
	metadata, err := structpb.NewStruct(fields)
	if err != nil {
		return nil, err
	}
	health := core.HealthStatus_UNHEALTHY
	if r.State.Healthy() {
		health = core.HealthStatus_HEALTHY
	}
	if len(r.Addresses) == 0 {
		r.Addresses = []string{noAddress}
	}
	// gRPC clients ignore a locality without a weight, and reject a repeated address.
	locality := &endpoint.LocalityLbEndpoints{Locality: &core.Locality{SubZone: r.Host}, LoadBalancingWeight: wrapperspb.UInt32(1)}
	for i, text := range r.Addresses {
		if slices.Contains(r.Addresses[:i], text) {
			continue
		}
		address, err := encodeAddress(text)
		if err != nil {
			return nil, err
		}
		locality.LbEndpoints = append(locality.LbEndpoints, &endpoint.LbEndpoint{
			HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: address}},
			HealthStatus:   health,
			Metadata:       &core.Metadata{FilterMetadata: map[string]*structpb.Struct{metadataKey: metadata}},
		})
	}
	return &endpoint.ClusterLoadAssignment{ClusterName: r.Name(), Endpoints: []*endpoint.LocalityLbEndpoints{locality}}, nil
}

func encodeAddress(text string) (*core.Address, error) {
	host, port, splitErr := net.SplitHostPort(text)
	number, parseErr := strconv.ParseUint(port, 10, 16)
	if splitErr != nil || parseErr != nil || host == "" {
		return nil, fmt.Errorf("the address %q does not have the form host:port", text)
	}
	return &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{
		Address: host, PortSpecifier: &core.SocketAddress_PortValue{PortValue: uint32(number)},
	}}}, nil
}

// Decode returns the report in a serialized ClusterLoadAssignment.
func Decode(data []byte) (directory.Report, error) {
	var assignment endpoint.ClusterLoadAssignment
	if err := proto.Unmarshal(data, &assignment); err != nil {
		return directory.Report{}, err
	}
	var endpoints []*endpoint.LbEndpoint
	for _, locality := range assignment.GetEndpoints() {
		endpoints = append(endpoints, locality.GetLbEndpoints()...)
	}
	if len(endpoints) == 0 {
		return directory.Report{}, errors.New("the report has no endpoint")
	}
	r := decodeMetadata(endpoints[0].GetMetadata().GetFilterMetadata()[metadataKey].GetFields())
	for _, e := range endpoints {
		if (e.GetHealthStatus() == core.HealthStatus_HEALTHY) != r.State.Healthy() {
			return directory.Report{}, fmt.Errorf("the state %q contradicts the health status %s", r.State, e.GetHealthStatus())
		}
		socket := e.GetEndpoint().GetAddress().GetSocketAddress()
		address := net.JoinHostPort(socket.GetAddress(), fmt.Sprint(socket.GetPortValue()))
		if _, err := encodeAddress(address); err != nil {
			return directory.Report{}, err
		}
		if address != noAddress {
			r.Addresses = append(r.Addresses, address)
		}
	}
	return r, validate(r)
}

func decodeMetadata(fields map[string]*structpb.Value) directory.Report {
	r := directory.Report{
		Key:    directory.Key{Pool: fields["pool"].GetStringValue(), Protocol: fields["protocol"].GetStringValue()},
		State:  directory.State(fields["state"].GetStringValue()),
		GUID:   fields["guid"].GetStringValue(),
		Import: fields["import"].GetStringValue(),
		Host:   fields["host"].GetStringValue(),
		HostID: fields["hostid"].GetStringValue(),
	}
	if port := count(fields["routerPort"]); port <= math.MaxUint16 {
		r.RouterPort = uint16(port)
	}
	r.Replaces = slices.Collect(strings.FieldsSeq(fields["replaces"].GetStringValue()))
	r.HasFailover = fields["failover"].GetBoolValue()
	r.IsLeaving = fields["leaving"].GetBoolValue()
	if guids := strings.Fields(fields["guids"].GetStringValue()); len(guids) > 0 {
		r.Lineage = directory.Lineage{Generation: count(fields["generation"]), Term: count(fields["term"]), GUIDs: guids}
		r.Successor = fields["successor"].GetStringValue()
	}
	if identity := fields["identity"].GetStructValue().GetFields(); len(identity) > 0 {
		r.Identity = map[string]string{}
		for key, value := range identity {
			r.Identity[key] = value.GetStringValue()
		}
	}
	return r
}

// count returns 0 for a value that is not a small, positive number.
func count(v *structpb.Value) uint64 {
	if n := v.GetNumberValue(); n > 0 && n < 1<<32 {
		return uint64(n)
	}
	return 0
}

func validate(r directory.Report) error {
	switch {
	case r.Pool == "" || r.Protocol == "" || r.State == "":
		return errors.New("the report lacks the pool, the protocol or the state")
	case r.State.Healthy() && len(r.Addresses) == 0:
		return errors.New("the pool is healthy but has no address")
	}
	return nil
}
