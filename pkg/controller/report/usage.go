package report

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/kstat"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Usage holds the space and the I/O of the volumes. Its JSON is the output of `tarn top`.
type Usage struct {
	Time time.Time `json:"time"`
	// Seconds is the period that the rates cover, or 0 if none were measured.
	Seconds float64       `json:"seconds"`
	Volumes []VolumeUsage `json:"volumes"`
	// Listed is the time of the oldest listing from which the volumes and their space come.
	Listed time.Time `json:"-"`
	// Err lists the pools whose volumes are missing or stale.
	Err error `json:"-"`
}

// VolumeUsage holds the space and the I/O of one volume. Entry documents the common fields.
type VolumeUsage struct {
	Owner         volume.Owner `json:"owner"`
	ID            string       `json:"id"`
	UUID          string       `json:"uuid"`
	Protocol      string       `json:"protocol"`
	UsedBytes     int64        `json:"usedBytes"`
	SnapshotBytes int64        `json:"snapshotBytes"`
	Rates
	// Totals is nil if the volume has no counters, for example because it is locked.
	Totals  *kstat.IO `json:"-"`
	Created time.Time `json:"-"`
}

// Rates holds operations and bytes per second.
type Rates struct {
	Reads        float64 `json:"readsPerSecond"`
	Writes       float64 `json:"writesPerSecond"`
	ReadBytes    float64 `json:"readBytesPerSecond"`
	WrittenBytes float64 `json:"writtenBytesPerSecond"`
}
