// Package csi implements the csi.v1 gRPC services. They validate requests, call
// pkg/controller or pkg/node, and convert the results and errors to CSI messages. Package
// csi/v0 adapts these services to csi.v0.
//
// Only validation and translation belong here. This is also the one place that turns errors into gRPC codes.
package csi
