package status

import (
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Summary is a storage host's answer to a router, which can have another version. Its size does not depend
// on the number of volumes.
type Summary struct {
	Version  string           `json:"Version"`
	Problems []Problem        `json:"Problems"`
	Pools    []PoolSummary    `json:"Pools"`
	Exports  []ExportCounts   `json:"Exports"`
	Replicas []report.Replica `json:"Replicas"`
	// Troubles lists the worst volumes. MoreTroubles counts the other unhealthy ones.
	Troubles     []report.Volume `json:"Troubles"`
	MoreTroubles int             `json:"MoreTroubles"`
}

// PoolSummary is a pool without its list of volumes. report.Pool documents the common fields.
type PoolSummary struct {
	Name           string            `json:"Name"`
	Parent         string            `json:"Parent"`
	State          string            `json:"State"`
	Err            string            `json:"Err"`
	Unlisted       string            `json:"Unlisted"`
	Condition      *volume.Condition `json:"Condition"`
	UsedBytes      int64             `json:"UsedBytes"`
	AvailableBytes int64             `json:"AvailableBytes"`
	Snapshots      map[string]int    `json:"Snapshots"`
	Deleted        int               `json:"Deleted"`
	Trash          report.Trash      `json:"Trash"`
	// Count is the number of volumes, and ProvisionedBytes the sum of their sizes.
	Count            int   `json:"Count"`
	ProvisionedBytes int64 `json:"ProvisionedBytes"`
	TotalBytes       int64 `json:"TotalBytes"`
	// Percent is the used part of TotalBytes. Level rates it as low, high or full.
	Percent float64 `json:"Percent"`
	Level   string  `json:"Level"`
}

const levelFull = "full"

// SummarizePool returns the totals of a pool.
func SummarizePool(p report.Pool) PoolSummary {
	s := PoolSummary{
		Name: p.Name, Parent: p.Parent, State: p.State, Err: report.ErrorText(p.Err), Unlisted: report.ErrorText(p.Unlisted), Condition: p.Condition,
		UsedBytes: p.UsedBytes, AvailableBytes: p.AvailableBytes, Snapshots: p.Snapshots, Deleted: p.Deleted, Trash: p.Trash,
		Count: len(p.Volumes), TotalBytes: p.UsedBytes + p.AvailableBytes, Level: "low",
	}
	s.Trash.Recent = nil
	for _, v := range p.Volumes {
		s.ProvisionedBytes += v.SizeBytes
	}
	if s.TotalBytes > 0 {
		s.Percent = 100 * float64(p.UsedBytes) / float64(s.TotalBytes)
	}
	switch {
	case s.Percent >= 90: // as in the alert TarnPoolNearlyFull
		s.Level = levelFull
	case s.Percent >= 75:
		s.Level = "high"
	}
	return s
}

// ExportCounts compares the desired and actual exports of one protocol.
type ExportCounts struct {
	Protocol  string `json:"Protocol"`
	Volumes   int    `json:"Volumes"`
	Published int    `json:"Published"`
	Exported  int    `json:"Exported"`
	Sessions  int    `json:"Sessions"`
	Leftover  int    `json:"Leftover"`
}

// Count adds a volume.
func (e *ExportCounts) Count(v report.Volume) {
	e.Volumes++
	if v.Published() {
		e.Published++
	}
	if v.Exported() {
		e.Exported++
	}
	e.Sessions += v.Sessions
}

// AreSessionsUnknown reports whether Sessions is meaningless. The kernel's NVMe target does not list its connections.
func (e ExportCounts) AreSessionsUnknown() bool { return e.Protocol == volume.NVMe }

// Plus returns the sum with the counts of another host.
func (e ExportCounts) Plus(o ExportCounts) ExportCounts {
	return ExportCounts{e.Protocol, e.Volumes + o.Volumes, e.Published + o.Published, e.Exported + o.Exported, e.Sessions + o.Sessions, e.Leftover + o.Leftover}
}
