package controller

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/kms"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/pkg/zfs"
)

// keyRecord is the stored form of a volume's encryption key. Each dataset that shares the key
// has a copy of the record.
type keyRecord struct {
	// ID identifies the key's lock; see lockKey. A rewrap or rekey does not change the ID.
	ID      string     `json:"id"`
	Current wrappedKey `json:"current"`
	// Pending is the new key during a rekey. Depending on how far the rekey got, ZFS accepts
	// either Current or Pending.
	Pending *wrappedKey `json:"pending,omitempty"`
}

// wrappedKey is a ZFS key that the named KMS has encrypted.
type wrappedKey struct {
	KMS         string            `json:"kms"`
	KeyID       string            `json:"keyID"`
	Ciphertext  []byte            `json:"ciphertext"`
	Annotations map[string][]byte `json:"annotations,omitempty"`
}

// wrappedKeys returns the current key, followed by any pending key.
func (k keyRecord) wrappedKeys() []wrappedKey {
	if k.Pending == nil {
		return []wrappedKey{k.Current}
	}
	return []wrappedKey{k.Current, *k.Pending}
}

func forKMS(w wrappedKey) kms.Wrapped {
	return kms.Wrapped{KeyID: w.KeyID, Ciphertext: w.Ciphertext, Annotations: w.Annotations}
}

// keyParts is the value of volume.PropKey if the record is too long for one property. The
// record itself is encoded in base64 and split over numbered properties.
type keyParts struct {
	Count  int    `json:"parts"`
	SHA256 string `json:"sha256"`
}

// name returns the name of the property that stores part i. The name includes the checksum, so
// that the parts of a new record never overwrite those of the stored record.
func (p keyParts) name(i int) string { return fmt.Sprintf("%s.%.16s.%d", volume.PropKey, p.SHA256, i) }

func keyChecksum(raw []byte) string {
	sum := sha256.Sum256(raw)
	return hex.EncodeToString(sum[:])
}

// settings returns the properties that store k. The last one is volume.PropKey.
func (k keyRecord) settings() ([]zfs.Setting, error) {
	raw, err := json.Marshal(k)
	var list []zfs.Setting
	if len(raw) > maxProperty {
		parts := keyParts{SHA256: keyChecksum(raw)}
		for chunk := range slices.Chunk(base64.StdEncoding.AppendEncode(nil, raw), maxProperty) {
			list = append(list, zfs.Setting{Name: parts.name(parts.Count), Value: string(chunk)})
			parts.Count++
		}
		raw, err = json.Marshal(parts)
	}
	return append(list, zfs.Setting{Name: volume.PropKey, Value: string(raw)}), err
}

// hasKeyRecord reports whether d has a key record, even a damaged one.
func hasKeyRecord(d zfs.Dataset) bool {
	_, ok := d.Own(volume.PropKey)
	return ok
}

// readKeyRecord returns the key record of d. It returns fault.Precondition if the record is
// missing or damaged.
func readKeyRecord(d zfs.Dataset) (keyRecord, error) {
	var k keyRecord
	raw, err := joinKeyParts(d)
	if err == nil {
		err = json.Unmarshal(raw, &k)
	}
	if err == nil && (k.ID == "" || k.Current.KMS == "" || len(k.Current.Ciphertext) == 0) {
		err = errors.New("the wrapped key is missing")
	}
	if err != nil {
		return keyRecord{}, fault.New(fault.Precondition, "invalid property %s on %s (%v): restore the property from a file of `tarn keys export` with `tarn keys import`", volume.PropKey, d.Name, err)
	}
	return k, nil
}

// joinKeyParts returns the JSON text of a dataset's key record.
func joinKeyParts(d zfs.Dataset) ([]byte, error) {
	head, ok := d.Own(volume.PropKey)
	if !ok {
		return nil, errors.New("not set")
	}
	var parts keyParts
	if err := json.Unmarshal([]byte(head), &parts); err != nil || parts.Count == 0 {
		return []byte(head), err
	}
	var text strings.Builder
	for i := range parts.Count {
		part, ok := d.Own(parts.name(i))
		if !ok {
			return nil, fmt.Errorf("part %q is missing", parts.name(i))
		}
		text.WriteString(part)
	}
	raw, err := base64.StdEncoding.DecodeString(text.String())
	if err == nil && keyChecksum(raw) != parts.SHA256 {
		err = errors.New("the checksum of the parts is wrong")
	}
	return raw, err
}

// writeKeyRecord replaces the key record of d. It writes any parts first and volume.PropKey
// last, so d has either the old or the new record after a crash. The caller must hold the key's
// lock.
func (s *Service) writeKeyRecord(ctx context.Context, d zfs.Dataset, k keyRecord) error {
	list, err := k.settings()
	if err != nil {
		return err
	}
	parts, head := list[:len(list)-1], list[len(list)-1:]
	if len(parts) > 0 {
		err = s.cfg.ZFS.SetAll(ctx, d.Name, parts)
	}
	if err == nil {
		err = s.cfg.ZFS.SetAll(ctx, d.Name, head)
	}
	for _, name := range keyPartNames(d) {
		if err == nil && !slices.ContainsFunc(parts, func(p zfs.Setting) bool { return p.Name == name }) {
			err = s.cfg.ZFS.Inherit(ctx, d.Name, name)
		}
	}
	return wrapZFSError(err, "store the wrapped key of %s", d.Name)
}

// keyProperties returns the properties of d that store its key record.
func keyProperties(d zfs.Dataset) map[string]string {
	properties := map[string]string{}
	for _, name := range append(keyPartNames(d), volume.PropKey) {
		properties[name], _ = d.Own(name)
	}
	return properties
}

// keyPartNames returns the properties of d that store parts of a key record, even of an earlier one.
func keyPartNames(d zfs.Dataset) []string { return d.OwnPropertyNames(volume.PropKey + ".") }

// hasReceivedKey reports whether d is a raw replica whose key record this host has never written.
func hasReceivedKey(d zfs.Dataset) bool { return d.IsReceived(volume.PropKey) }
