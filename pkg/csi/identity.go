package csi

import (
	"context"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Identity serves the csi.v1 Identity service.
type Identity struct {
	csi.UnimplementedIdentityServer
	// Name and Version identify the driver.
	Name, Version string
	// Topology is true if nodes have topology segments.
	Topology bool
	// Ready returns an error if the driver is not ready. It must not block.
	Ready func() error
}

// GetPluginInfo returns the driver's name and version.
func (s *Identity) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: s.Name, VendorVersion: s.Version}, nil
}

// GetPluginCapabilities returns the capabilities of the whole plugin. The specification
// requires controller and node processes to give identical answers.
func (s *Identity) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	r := &csi.GetPluginCapabilitiesResponse{}
	add := func(t csi.PluginCapability_Service_Type) {
		r.Capabilities = append(r.Capabilities, &csi.PluginCapability{Type: &csi.PluginCapability_Service_{
			Service: &csi.PluginCapability_Service{Type: t}}})
	}
	add(csi.PluginCapability_Service_CONTROLLER_SERVICE)
	add(csi.PluginCapability_Service_GROUP_CONTROLLER_SERVICE)
	r.Capabilities = append(r.Capabilities, &csi.PluginCapability{Type: &csi.PluginCapability_VolumeExpansion_{
		VolumeExpansion: &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE}}})
	if s.Topology {
		add(csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS)
	}
	return r, nil
}

// Probe reports whether the driver is ready, based on the most recent check.
func (s *Identity) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{Ready: wrapperspb.Bool(s.Ready() == nil)}, nil
}

// NotReady returns the reason why the driver is not ready, or nil. The csi.v0 Probe calls
// this method, because the csi.v1 Probe response does not include a reason.
func (s *Identity) NotReady() error { return s.Ready() }
