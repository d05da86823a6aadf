package catalog

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// These names are part of the stored format. Each of Tarn's restic snapshots has Tag and one of the other two tags.
const (
	Tag         = "tarn"
	DataTag     = "tarn-data"
	ReceiptTag  = "tarn-receipt"
	ReceiptName = "receipt.json"

	uuidTag         = "uuid="
	claimTag        = "claim="
	serialTag       = "serial="
	installationTag = "installation="
	additionsKey    = "tarn:additions"
	format          = 1
)

// Receipt is a small restic snapshot that confirms backups, or records a choice, a verification or a removal.
type Receipt struct {
	Format       int           `json:"format"`
	Backups      []Backup      `json:"backups,omitempty"`
	Verification *Verification `json:"verification,omitempty"`
	// Removing lists data that is removed before its receipts, so that its absence does not count as damage.
	Removing []string `json:"removing,omitempty"`
	// Version 0.5.0 would drop these fields in a rewrite, so their receipts have no backups.
	Choices   []Chosen  `json:"choices,omitempty"`
	Rivalries []Rivalry `json:"rivalries,omitempty"`
	// Supersedes has the IDs of the repositories in whose place a user has accepted this one.
	Supersedes []string `json:"supersedes,omitempty"`
}

// HasFacts reports whether a receipt has anything that a later verification does not replace.
func (r Receipt) HasFacts() bool {
	return len(r.Backups)+len(r.Choices)+len(r.Rivalries)+len(r.Supersedes) > 0
}

// Backup is the state of one volume at one time. It has all that a restore needs.
type Backup struct {
	// Time is when the volume had this state, in whole seconds.
	Time time.Time `json:"time"`
	// Generation counts the promotions of the pool. With Serial, it orders a volume's backups whatever the clock did.
	Generation uint64 `json:"generation,omitempty"`
	Serial     int64  `json:"serial"`
	// Data is the restic snapshot with the files or the disk. The backups of an idle volume share it.
	Data string `json:"data"`
	// DataBytes is the size of a disk, or an estimate for files.
	DataBytes int64 `json:"dataBytes"`
	// GUID identifies the ZFS snapshot that was read.
	GUID string `json:"guid"`

	Driver string `json:"driver"`
	Volume string `json:"volume"`
	UUID   string `json:"uuid"`
	// Predecessors lists the UUIDs of the volumes that this volume replaces, such as the one from whose backup it was made.
	Predecessors []string       `json:"predecessors,omitempty"`
	Name         string         `json:"name"`
	Owner        volume.Owner   `json:"owner"`
	Cluster      string         `json:"cluster,omitempty"`
	Request      record.Request `json:"request"`
	Policy       class.Policy   `json:"policy"`
	SizeBytes    int64          `json:"sizeBytes"`
	ClaimedBytes int64          `json:"claimedBytes"`
	// Encrypted is also true for a volume that inherited the key of its parent.
	Encrypted bool `json:"encrypted,omitempty"`
	// Properties has the effective values of the package's Properties.
	Properties map[string]string `json:"properties"`
	Additions
}

// Additions holds the fields that version 0.4.0 lacks. That version drops unknown fields when it rewrites a receipt,
// but keeps unknown Properties. Encode therefore stores them in the property additionsKey.
type Additions struct {
	// Installation is the name that the target had for its installation, or empty.
	Installation string `json:"installation,omitempty"`
	// Host is the name of the storage host, and Parent the GUID of the pool's parent dataset.
	Host   string `json:"host,omitempty"`
	Parent string `json:"parent,omitempty"`
	// AllocatedBytes is the space that the data took in its pool, or zero if that is unknown.
	AllocatedBytes int64 `json:"allocatedBytes,omitempty"`
	// Assignment records the volume's cluster, and how its claim got it.
	Assignment record.Assignment `json:"tenure,omitzero"`
	// Use is that of the volume, and Since the time at which it got its target.
	Use   record.Use `json:"use,omitzero"`
	Since time.Time  `json:"since,omitzero"`
	// Frozen bounds the instant of a filesystem's ZFS snapshot. Without it, the next backup reads all files.
	Frozen Span `json:"frozen,omitzero"`
	// Hollow is restic.Saved.Hollow.
	Hollow []uint64 `json:"hollow,omitempty"`
	// Missing names the files that restic could not read, or the ranges of a disk that the backup has as zeros.
	Missing volume.Missing `json:"missing,omitzero"`
	// Unreadable names the ranges of a disk that the pool could not read, including those that the parent had.
	Unreadable volume.Missing `json:"unreadable,omitzero"`
	// Transfer is nil for a backup of version 0.4.0.
	Transfer *Transfer `json:"transfer,omitempty"`
	// Uploaded is when the upload of Data has ended, or zero before version 0.6.0.
	Uploaded time.Time `json:"uploaded,omitzero"`
	Segments Segments  `json:"segments,omitzero"`
	Audits   Audits    `json:"audits,omitzero"`
	// FullRead is the time of the last backup up to this one that was asked to read all data.
	FullRead time.Time `json:"fullRead,omitzero"`
	// SearchedGroup is the transaction group up to which the pool's history has shown no receive after the snapshot.
	SearchedGroup int64 `json:"searchedGroup,omitempty"`
	// SameAs is the Data of an earlier backup, if a volume was read again for which ZFS has reported no change.
	SameAs string `json:"sameAs,omitempty"`
	// Keeps is the volume's record.Volume.BackupAhead. Retention keeps the backup of that time.
	Keeps time.Time `json:"keeps,omitzero"`
	// Retired is that of the volume.
	Retired []record.Retirement `json:"retired,omitempty"`
}

// Content returns an ID that changes only if the volume may have changed.
func (b Backup) Content() string { return cmp.Or(b.SameAs, b.Data) }

// Transfer is the cost of the attempt that has completed a backup. See restic.Saved.
type Transfer struct {
	ReadBytes     int64 `json:"readBytes"`
	UploadedBytes int64 `json:"uploadedBytes"`
}

// SetData records the restic snapshot of a backup, and its cost.
func (b *Backup) SetData(id string, readBytes, uploadedBytes int64) {
	b.Data, b.Transfer = id, &Transfer{readBytes, uploadedBytes}
}

// Span bounds an instant.
type Span struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// Properties lists the ZFS properties that a restored volume keeps, even if the original inherited them.
var Properties = []string{
	"acltype", "atime", "casesensitivity", "checksum", "compression", "copies", "dedup", "dnodesize", "logbias",
	"normalization", "primarycache", "recordsize", "secondarycache", "sync", "utf8only", "xattr",
}

// Verification is the result of reading a repository.
type Verification struct {
	Serial int64     `json:"serial"`
	Time   time.Time `json:"time"`
	// Unrepaired describes damage whose extent is unknown, because the repository's index still lists the lost data.
	Unrepaired string `json:"unrepaired,omitempty"`
	// Damaged lists the restic snapshots that lack data.
	Damaged []string `json:"damaged,omitempty"`
	// Pieces has the lengths that a repair has removed from restic's index, and that the salvage of a file or an image needs.
	Pieces map[string]int64 `json:"pieces,omitempty"`
	// Read has the start of the last verification that has downloaded each part of the data.
	Read [Parts]time.Time `json:"read,omitzero"`
	// Replaces lists the receipts of the verifications that came before this one. A simultaneous one stays valid.
	Replaces []string `json:"replaces,omitempty"`
}

// stored is the form of a Receipt in a repository. Its field Backups has only the complete backups, so that
// no user of restic alone mistakes an incomplete backup for a complete one.
type stored struct {
	Receipt
	Incomplete []Backup `json:"incomplete,omitempty"`
}

// Encode returns the content of the file ReceiptName.
func (r Receipt) Encode() ([]byte, error) {
	var incomplete []Backup
	r.Format = format
	r.Backups, incomplete = partition(r.Backups)
	for i, b := range r.Backups {
		additions, err := json.Marshal(b.Additions)
		if err != nil {
			return nil, err
		}
		if string(additions) != "{}" {
			r.Backups[i].Properties, r.Backups[i].Additions = class.Merge(b.Properties, map[string]string{additionsKey: string(additions)}), Additions{}
		}
	}
	return json.Marshal(stored{r, incomplete})
}

var snapshotID = regexp.MustCompile(`^[0-9a-f]{64}$`)

// Decode is the inverse of Encode.
func Decode(content []byte) (Receipt, error) {
	var s stored
	if err := json.Unmarshal(content, &s); err != nil {
		return Receipt{}, err
	}
	if slices.ContainsFunc(s.Incomplete, Backup.IsComplete) {
		return Receipt{}, errors.New("an incomplete backup names no file")
	}
	r := s.Receipt
	r.Backups = append(r.Backups, s.Incomplete...)
	if r.Format != format {
		return Receipt{}, fmt.Errorf("its format is %d: use the version of Tarn that wrote it", r.Format)
	}
	if slices.ContainsFunc(r.Choices, func(c Chosen) bool { return !volume.ValidUUID(c.UUID) || c.Number == 0 }) {
		return Receipt{}, errors.New("a choice lacks its UUID or number")
	}
	for i, b := range r.Backups {
		if additions, ok := b.Properties[additionsKey]; ok {
			if err := json.Unmarshal([]byte(additions), &r.Backups[i].Additions); err != nil {
				return Receipt{}, err
			}
			delete(b.Properties, additionsKey)
		}
		if !volume.ValidUUID(b.UUID) || !snapshotID.MatchString(b.Data) || b.Time.IsZero() {
			return Receipt{}, errors.New("a backup lacks its UUID, data or time")
		}
	}
	return r, nil
}

// ID identifies the backup, also after its receipt has been rewritten.
func (b Backup) ID() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %s", b.UUID, b.Generation, b.Serial, b.Data))
	return fmt.Sprintf("%x", sum[:8])
}

// assignment returns the volume's assignment. Version 0.4.0 has only stored its cluster.
func (b Backup) assignment() record.Assignment {
	a := b.Assignment
	a.Cluster = b.Cluster
	return a
}

// Label returns the name by which users know the volume.
func (b Backup) Label() string { return cmp.Or(b.Owner.String(), b.Volume) }

// Kind returns whether the backup has files or a disk.
func (b Backup) Kind() volume.Kind { return volume.KindOf(b.Request.Parameters["protocol"]) }

// Tags returns the tags of the data. Those for the volume and the claim serve a restore with restic alone.
func (b Backup) Tags() []string {
	tags := []string{Tag, DataTag, uuidTag + b.UUID, serialTag + strconv.FormatInt(b.Serial, 10), "volume=" + b.Volume}
	if volume.ValidSubdomain(b.Owner.Namespace) && volume.ValidSubdomain(b.Owner.Claim) { // restic splits a tag at commas
		tags = append(tags, claimTag+b.Owner.String())
	}
	if b.Installation != "" {
		tags = append(tags, installationTag+b.Installation)
	}
	if b.HasSegments() {
		tags = append(tags, b.Segments.tags()...)
	}
	return tags
}

// originOf returns the volume and the serial in the tags of data. A missing serial counts as the latest.
func originOf(tags []string) (uuid string, serial int64) {
	serial, err := strconv.ParseInt(tagValue(tags, serialTag), 10, 64)
	if err != nil {
		serial = math.MaxInt64
	}
	return tagValue(tags, uuidTag), serial
}

func tagValue(tags []string, prefix string) string {
	for _, tag := range tags {
		if value, ok := strings.CutPrefix(tag, prefix); ok {
			return value
		}
	}
	return ""
}

// DataTime returns when the data was current. The backup of an unused copy is only as new as the backup that was restored.
func (b Backup) DataTime() time.Time {
	if b.Use.IsUnused && !b.Use.DataTime().IsZero() {
		return b.Use.DataTime()
	}
	return b.Time
}
