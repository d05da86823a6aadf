package record

import (
	"time"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Exchange is the value of volume.PropExchanging. It commits an exchange, and lasts until all its volumes have their names.
type Exchange struct {
	Batch string `json:"batch"`
	// Pools lists the pools that take part. The exchange counts only if the last of them has the record, because that
	// one gets it last, and loses it first.
	Pools []string `json:"pools"`
}

// ReadExchange returns nil unless a parent dataset has a valid record.
func ReadExchange(parent zfs.Dataset) *Exchange {
	e, ok := readJSON[Exchange](parent, volume.PropExchanging)
	if !ok || e.Batch == "" || len(e.Pools) == 0 {
		return nil
	}
	return &e
}

// Setting returns the property that stores e.
func (e Exchange) Setting() (zfs.Setting, error) { return jsonSetting(volume.PropExchanging, e) }

// Substitute is the value of volume.PropSubstitute. It marks a volume that is to take the ID of another, or has taken it.
type Substitute struct {
	// ID is the last part of the volume's ID after the exchange. For is the UUID of the volume that it replaces.
	ID  string `json:"id"`
	For string `json:"for"`
	// Selection is the data that the user has asked for, as typed. A repeated command recognizes its work by it.
	Selection string `json:"selection"`
	// Made is the time at which the restore of the copy has begun.
	Made time.Time `json:"made,omitzero"`

	// The other fields are set just before the exchange. They have no effect unless the pool's Exchange has the same Batch.
	Batch string    `json:"batch,omitempty"`
	Time  time.Time `json:"time,omitzero"`
	// ClaimedBytes and Mutable are the size and the parameters that the volume gets once it has the ID.
	ClaimedBytes int64             `json:"claimedBytes,omitempty"`
	Mutable      map[string]string `json:"mutable,omitempty"`
}

// Substitute returns the zero value if the property is missing or invalid.
func (r *Volume) Substitute() Substitute {
	s, ok := readJSON[Substitute](r.Dataset, volume.PropSubstitute)
	if !ok || !volume.ValidComponent(s.ID) {
		return Substitute{}
	}
	return s
}

// HasReplaced reports whether an exchange has given the volume its ID.
func (r *Volume) HasReplaced() bool { return r.Substitute().ID == r.ID.Component }

// Setting returns the property that stores s.
func (s Substitute) Setting() (zfs.Setting, error) { return jsonSetting(volume.PropSubstitute, s) }

// IsWaitingCopy reports whether the volume is an unused copy that was made to replace another.
func (r *Volume) IsWaitingCopy() bool {
	s := r.Substitute()
	return s.ID != "" && s.ID != r.ID.Component && r.Use(time.Now()).IsUnused
}

// IsWaitingFor reports whether the volume is a waiting copy for live. A rebind changes live's ID, but not its UUID.
func (r *Volume) IsWaitingFor(live *Volume) bool {
	s := r.Substitute()
	namesLive := s.ID == live.ID.Component || s.For == live.UUID
	return r.ID.Pool == live.ID.Pool && r.IsWaitingCopy() && namesLive
}

// IsUnusedSinceExchange reports whether an exchange has given the volume its ID, and no node has had it since.
func (r *Volume) IsUnusedSinceExchange() bool {
	s := r.Substitute()
	return r.HasReplaced() && !s.Time.IsZero() && r.Use(time.Now()).Last.Equal(s.Time)
}
