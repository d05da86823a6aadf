package record

import (
	"encoding/json"
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

const (
	propQuotaRaise = "tarn:quota-raise"
	// propUnsavedWrites has the time at which a full dataset could not save its mapped writes. The administrator removes it.
	propUnsavedWrites = "tarn:unsaved-writes"
)

// QuotaRaise records that a full filesystem has got a larger refquota, to save the writes of a local pod.
type QuotaRaise struct {
	FromBytes int64 `json:"fromBytes"`
	ToBytes   int64 `json:"toBytes"`
}

// HasRaisedQuota reports whether a refquota is the result of a raise. That ends with the volume's next expansion.
func (r *Volume) HasRaisedQuota(refquotaBytes int64) bool {
	var raise QuotaRaise
	raw, isRecorded := r.Dataset.Own(propQuotaRaise)
	return isRecorded && json.Unmarshal([]byte(raw), &raise) == nil && raise.ToBytes == refquotaBytes
}

// QuotaRaiseSettings returns the record of a raise. It keeps the requested size, so that a claim of that size still
// accepts the volume's snapshots.
func (r *Volume) QuotaRaiseSettings(raise QuotaRaise) ([]zfs.Setting, error) {
	setting, err := jsonSetting(propQuotaRaise, raise)
	if err != nil {
		return nil, err
	}
	return Claims{sizeKey(raise.FromBytes): r.ClaimedBytes(), sizeKey(raise.ToBytes): r.ClaimedBytes()}.AppendTo([]zfs.Setting{setting})
}

// UnsavedWrites returns the time at which the volume could not save its mapped writes, as text, or "".
func (r *Volume) UnsavedWrites() string {
	text, _ := r.Dataset.Own(propUnsavedWrites)
	return text
}

// UnsavedWritesSetting returns the property that UnsavedWrites reads.
func UnsavedWritesSetting(now time.Time) zfs.Setting {
	return zfs.Setting{Name: propUnsavedWrites, Value: now.UTC().Format(time.RFC3339)}
}

// HasLocalWriter reports whether a filesystem is published to a local writer.
func (r *Volume) HasLocalWriter() bool {
	node := r.LocalNode()
	return node != "" && !r.Publications[node].IsReadOnly() && r.Dataset.Type() == zfs.Filesystem
}
