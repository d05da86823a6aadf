// Package view shows the storage hosts of a router as one. [Source] answers on each host. In the router,
// [Reader] serves the commands, and [Poller] serves the status page, the metrics and the events.
//
// Each host reduces its own volumes to totals and problems, so a running router keeps no list of volumes.
package view

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/monitoring"
	"github.com/tarn-csi/tarn/pkg/status"
)

const (
	getStatus   link.Method[statusRequest, hostStatus]         = "Status"
	searchPage  link.Method[searchRequest, monitoring.Matches] = "Search"
	listVolumes link.Method[[]string, inventory]               = "Inventory"
	measure     link.Method[usageRequest, usage]               = "Usage"
	takeClaims  link.Method[int, []report.Entry]               = "TakeClaims"
	settleClaim link.Method[claim, struct{}]                   = "SettleClaim"
)

const (
	// answerTimeout limits a call that a host answers from memory.
	answerTimeout = 5 * time.Second
	// listTimeout limits the listing of a pool on its host.
	listTimeout  = 20 * time.Second
	pollInterval = 10 * time.Second
)

type statusRequest struct {
	// Pools lists the pools that count on this host.
	Pools []string
	// IsLeader is true if the caller exports the host's metrics and sends its events.
	IsLeader bool
	// Server is the host's address in the router's configuration.
	Server             string
	VolumeMetricsLimit int
}

type hostStatus struct {
	Summary status.Summary
	// Only the leader gets Metrics and Findings.
	Metrics  monitoring.Families
	Findings []kube.Finding
}

type searchRequest struct {
	Pools []string
	monitoring.Search
}

type inventory struct {
	Volumes []report.Entry
	Err     string
}

type usageRequest struct {
	Pools  []string
	Period time.Duration
}

type usage struct {
	Volumes []volumeUsage
	Err     string
	// IsListing is true if Err is meter.ErrListing.
	IsListing bool
}

// volumeUsage adds a field that the JSON of `tarn top` omits.
type volumeUsage struct {
	report.VolumeUsage
	Counters *kstat.IO
}

type claim struct {
	Volume  report.Entry
	Binding report.Binding
}
