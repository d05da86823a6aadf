package catalog

import (
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/segment"
)

// These tags of a disk's data are part of the stored format.
const (
	segmentsTag, segmentsForm = "segments=", "%d:%d:%s"
	fullReadTag               = "full-read="
	methodTag                 = "method="
)

// Segments describes the data of a disk that is stored as segments. It is zero for files and for an image.
// The tags of the data are its source, because version 0.4.0 omits it from the receipts for an idle disk.
type Segments struct {
	segment.Summary
	// FullRead is the time of the last backup up to this one that has read all allocated data.
	FullRead time.Time `json:"fullRead"`
	// IsIncremental is true if the data relies on the changes that ZFS has reported since FullRead.
	IsIncremental bool `json:"incremental"`
}

// HasSegments reports whether the backup has a disk as segments.
func (b Backup) HasSegments() bool { return b.Segments.Digest != "" }

// StoredSegments identifies the data of a backup that has segments.
func (b Backup) StoredSegments() segment.Stored {
	return segment.Stored{ID: b.Data, DiskBytes: b.DataBytes, Summary: b.Segments.Summary}
}

func (s Segments) tags() []string {
	method := "full"
	if s.IsIncremental {
		method = "incremental"
	}
	return []string{segmentsTag + fmt.Sprintf(segmentsForm, s.SegmentBytes, s.Count, s.Digest), fullReadTag + s.FullRead.Format(time.RFC3339), methodTag + method}
}

// segmentsOf reads the tags of data. If they have an unknown form, the result fits no layout, so that the backup is
// neither restored nor used as a parent.
func segmentsOf(tags []string) (s Segments) {
	text := tagValue(tags, segmentsTag)
	if text == "" {
		return s
	}
	_, err := fmt.Sscanf(text, segmentsForm, &s.SegmentBytes, &s.Count, &s.Digest)
	if err == nil {
		s.FullRead, err = time.Parse(time.RFC3339, tagValue(tags, fullReadTag))
	}
	if err != nil {
		s.Summary = segment.Summary{Digest: text}
	}
	s.IsIncremental = tagValue(tags, methodTag) != "full"
	return s
}

// StoredBytes returns the most data that a restore writes. For files, it is an estimate.
func (b Backup) StoredBytes() int64 {
	if b.HasSegments() {
		return min(b.DataBytes, b.Segments.Count*b.Segments.SegmentBytes)
	}
	return b.DataBytes
}
