// Package manifest describes the volumes of a pool at one instant, for a host that keeps a copy of them.
// It defines the messages of a round, and runs no command. Hosts of different versions exchange these
// types, so the only allowed change is a new optional field.
package manifest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Manifest is the state that a round gives the copy. Streams carry only data, so the names and
// properties come from here.
type Manifest struct {
	// Round is the name of the snapshots that this round has taken.
	Round string    `json:"round"`
	Taken time.Time `json:"taken"`
	// Parent holds the properties that the volumes inherit.
	Parent  map[string]string `json:"parent"`
	Volumes []Volume          `json:"volumes"`
	// NeedsIsolation is the result of record.NeedsIsolation. It has its own field, because version 0.6.0 refuses an unknown key in Parent.
	NeedsIsolation bool `json:"needsIsolation,omitempty"`
	// Notes holds the properties for record.IncomingDir: the lists of destroyed volumes, and the user properties of the
	// parent.
	Notes map[string]string `json:"notes,omitzero"`
	// Resend names a volume that must be sent in full.
	Resend string `json:"resend,omitempty"`
	// Skipped lists the volumes that the round could not read. Their copies stay as they are.
	Skipped []Problem `json:"skipped,omitempty"`
}

// Volume is a volume or a tombstone.
type Volume struct {
	UUID string `json:"uuid"`
	// Name is relative to the parent dataset.
	Name       string            `json:"name"`
	IsDisk     bool              `json:"disk,omitempty"`
	Encryption Encryption        `json:"encryption,omitempty"`
	Properties map[string]string `json:"properties"`
	// KeyRoot is equal for the volumes that share a key.
	KeyRoot string `json:"keyRoot,omitempty"`
	// Origin is the GUID of the snapshot from which a clone was made, if that snapshot is in the pool.
	Origin string `json:"origin,omitempty"`
	// Snapshots are sorted oldest first, and end with the snapshot of the round.
	Snapshots []Snapshot `json:"snapshots"`
}

// Encryption is the source of a volume's key. It is empty for a volume without encryption.
type Encryption string

// The sources of a key.
const (
	// OwnKey means that the volume or its origin is an encryption root. Its streams are raw.
	OwnKey Encryption = "own"
	// ParentKey means that the volume inherits its key. The copy inherits the key of its own parent.
	ParentKey Encryption = "parent"
)

// Snapshot is a snapshot of Tarn, or the origin of a clone. The sender may have only the bookmark of an earlier round.
type Snapshot struct {
	GUID string `json:"guid"`
	Name string `json:"name"`
	// WrittenBytes is the data that is new since the previous snapshot in the list. Any change writes
	// metadata, so zero means that both snapshots are equal.
	WrittenBytes int64 `json:"writtenBytes,omitempty"`
	// DataBytes is the size of a full stream.
	DataBytes int64 `json:"dataBytes,omitempty"`
	// IsRequired is true for a snapshot that the orchestrator refers to, such as that of a VolumeSnapshot.
	IsRequired bool `json:"required,omitempty"`
	IsOrigin   bool `json:"origin,omitempty"`
	// IsScheduled is true for a scheduled snapshot. A copy that lacks an older one is not sent again for it.
	IsScheduled bool `json:"scheduled,omitempty"`
	// IsDeferred is true if ZFS destroys the snapshot with its last clone.
	IsDeferred bool              `json:"deferred,omitempty"`
	Properties map[string]string `json:"properties,omitempty"`
}

// IsRound reports whether a round has taken the snapshot.
func (s Snapshot) IsRound() bool { return strings.HasPrefix(s.Name, record.RoundPrefix) }

// IsKept reports whether a copy receives the snapshot, and keeps it after its round.
func (s Snapshot) IsKept() bool { return s.IsRequired || s.IsOrigin || s.IsScheduled }

// StreamBytes estimates the size of a stream. It returns zero for the stream from a clone's origin, whose size is unknown.
func (v Volume) StreamBytes(from, to string) (bytes int64) {
	first, last := v.Index(from), v.Index(to)
	if from == "" {
		return v.Snapshots[last].DataBytes
	}
	if first < 0 {
		return 0
	}
	for _, s := range v.Snapshots[first+1 : last+1] {
		bytes += s.WrittenBytes
	}
	return min(bytes, v.Snapshots[last].DataBytes)
}

// Index returns the position of a snapshot, or -1.
func (v Volume) Index(guid string) int {
	return slices.IndexFunc(v.Snapshots, func(s Snapshot) bool { return s.GUID == guid })
}

// IsCurrentAt reports whether a copy that ends with the given snapshot has the volume's state. That
// snapshot must be from a round, because users can delete all others.
func (v Volume) IsCurrentAt(guid string) bool {
	i := v.Index(guid)
	return i >= 0 && v.Snapshots[i].IsRound() &&
		!slices.ContainsFunc(v.Snapshots[i+1:], func(s Snapshot) bool { return s.WrittenBytes > 0 || s.IsKept() })
}

// Problem is the reason why the copy of a volume is not current.
type Problem struct {
	UUID string `json:"uuid,omitempty"`
	Name string `json:"name"`
	Text string `json:"text"`
}

// Problem returns an error of the volume as a Problem.
func (v Volume) Problem(err error) Problem { return Problem{v.UUID, v.Name, err.Error()} }

// Summarize returns an error with the first problem of each volume, or nil.
func Summarize(problems []Problem) error {
	var texts []string
	seen := map[string]bool{}
	for _, p := range problems {
		if !seen[p.Name] {
			texts, seen[p.Name] = append(texts, fmt.Sprintf("%s (%s)", p.Name, p.Text)), true
		}
	}
	if len(texts) == 0 {
		return nil
	}
	return fault.New(fault.Precondition, "these volumes have no current and usable copy: %s", volume.ShortList(texts))
}

// Plan is the receiver's answer to a manifest.
type Plan struct {
	// Transfers are in an order in which each follows the transfer of its base.
	Transfers []Transfer `json:"transfers"`
	// Held lists the GUIDs of the snapshots that the copy has. Later rounds can start from them.
	Held []string `json:"held"`
}

// Transfer is one stream. From and To are GUIDs, and From is empty for a full stream.
type Transfer struct {
	UUID string `json:"uuid"`
	From string `json:"from,omitempty"`
	To   string `json:"to"`
	// Token resumes an interrupted stream.
	Token string `json:"token,omitempty"`
}

// Stream precedes the data of a Transfer.
type Stream struct {
	Round string `json:"round"`
	UUID  string `json:"uuid"`
	To    string `json:"to"`
	// Key is the record of the key in a raw stream. It can be newer than the manifest.
	Key *record.Key `json:"key,omitempty"`
}

// Outcome is the state of the copy after a round.
type Outcome struct {
	// Newest has the GUID of the newest snapshot of each volume, by UUID.
	Newest   map[string]string `json:"newest"`
	Problems []Problem         `json:"problems,omitempty"`
	// Concerns need an administrator on the receiver, but leave the copy current.
	Concerns []string `json:"concerns,omitempty"`
}

// Prefix returns the PairPrefix of the round.
func (m Manifest) Prefix() string { return prefixOf(m.Round) }

// HasDestroyed reports whether the sender has destroyed a volume on purpose.
func (m Manifest) HasDestroyed(uuid string) bool {
	return volume.ValidUUID(uuid) && record.ListsDestroyed(m.Notes[record.DestroyedProperty(uuid)], uuid)
}
