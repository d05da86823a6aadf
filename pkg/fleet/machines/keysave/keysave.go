// Package keysave records which keys `tarn keys save` and `tarn keys export` have saved, and detects those that are not saved.
//
// It stores only digests.
package keysave

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Keys holds keys by their digests. A digest depends on no host's name, so a key that was saved from one host
// is also saved for the others. Digests are stored, so their inputs must not change.
type Keys map[string]key

type key struct {
	description string
	// protectsData is true if volumes or backups are unreadable without the key.
	protectsData bool
}

func (k Keys) add(description, kind string, content ...any) {
	k.addProtecting(false, description, kind, content...)
}

func (k Keys) addProtecting(protectsData bool, description, kind string, content ...any) {
	digest := fmt.Sprintf("%.16x", sha256.Sum256(fmt.Appendf(nil, "%s %q", kind, content)))
	k[digest] = key{description, protectsData || k[digest].protectsData}
}

// describe lists the keys that match, or returns "".
func (k Keys) describe(matches func(digest string) bool) string {
	var found []string
	for digest, key := range k {
		if matches(digest) {
			found = append(found, key.description)
		}
	}
	slices.Sort(found)
	return volume.ShortList(slices.Compact(found))
}

// checkNeverSaved returns an error that names the keys that protect data.
func (k Keys) checkNeverSaved() error {
	if names := k.describe(func(digest string) bool { return k[digest].protectsData }); names != "" {
		return fmt.Errorf("the keys were never saved, and encrypted volumes or backups are lost without %s: run `tarn keys save`", names)
	}
	return nil
}

// Of returns the master key, which can be nil, and the keys of hosts.
func Of(master chap.Key, hosts map[string]machines.Secrets) Keys {
	k := Keys{}
	if master != nil {
		k.add("the master key", "master", master.Fingerprint())
	}
	for _, id := range slices.Sorted(maps.Keys(hosts)) {
		k.addHost(cmp.Or(id, "this host"), hosts[id])
	}
	return k
}

func (k Keys) addHost(name string, h machines.Secrets) {
	ids, _ := provider.KeyIDs(string(h.KMSKeys)) // the provider and the save report a damaged file
	for _, id := range ids {
		k.addProtecting(h.HasEncryptedVolumes, "the KMS key "+id, "kms", id)
	}
	for _, t := range h.Targets {
		k.addProtecting(t.RepositoryID != "", "the backup target "+t.Name, "target", t.Repository, t.Entries)
		if t.RepositoryID != "" {
			k.add("the repository's ID of the backup target "+t.Name, "repository", t.RepositoryID)
		}
	}
	if h.PairKey != nil {
		k.add("the pair's key of "+name, "pair", h.PairKey)
	}
}

// AddCA adds a CA, whose certificate is given in DER form, and its removals. It omits the machines that have
// joined, because a restored CA admits them without their records.
func (k Keys) AddCA(ca []byte, roster machines.Roster) {
	k.add("the CA", "CA", machines.Fingerprint(ca))
	for _, r := range roster.Removed() {
		k.add("the removal of "+r.Removal.Name, "removal", r.Removal.Name)
	}
}

// Save describes a file of saved keys. Other versions read it, so the only allowed change is a new optional field.
type Save struct {
	Time    time.Time `json:"time"`
	Digests []string  `json:"digests"`
	// IsAddition is true if the user also has the earlier file, as after an incomplete save or a restore.
	IsAddition bool `json:"isAddition,omitempty"`
}

// NewSave describes a file with the given keys.
func NewSave(keys Keys, at time.Time, isAddition bool) Save {
	return Save{Time: at, Digests: slices.Sorted(maps.Keys(keys)), IsAddition: isAddition}
}

// After returns the record that replaces earlier, which can be nil.
func (s Save) After(earlier *Save) *Save {
	if s.IsAddition && earlier != nil {
		s.Digests = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.Digests, earlier.Digests))))
		if earlier.Time.After(s.Time) {
			s.Time = earlier.Time
		}
	}
	return &s
}

// Check returns an error that names the present keys that the save lacks. A new key can stand in for a lost one,
// whose last copy is then in the earlier file.
func (s Save) Check(present Keys) error {
	unsaved := present.describe(func(digest string) bool { return !slices.Contains(s.Digests, digest) })
	if unsaved == "" {
		return nil
	}
	return fmt.Errorf("keys have changed since the save of %s, which lacks %s: run `tarn keys save` into a new file, and keep the earlier one",
		s.Time.UTC().Format(time.RFC3339), unsaved)
}
