package record

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Key is the stored form of a volume's encryption key. Each dataset that shares the key
// has a copy of the record.
type Key struct {
	// ID identifies the key's lock; see Keyring.Lock. A rewrap or rekey does not change the ID.
	ID      string     `json:"id"`
	Current WrappedKey `json:"current"`
	// Pending is the new key during a rekey. Depending on how far the rekey got, ZFS accepts
	// either Current or Pending.
	Pending *WrappedKey `json:"pending,omitempty"`
}

// WrappedKey is a ZFS key that the named KMS has encrypted.
type WrappedKey struct {
	KMS         string            `json:"kms"`
	KeyID       string            `json:"keyID"`
	Ciphertext  []byte            `json:"ciphertext"`
	Annotations map[string][]byte `json:"annotations,omitempty"`
}

// WrappedKeys returns the current key, followed by any pending key.
func (k Key) WrappedKeys() []WrappedKey {
	if k.Pending == nil {
		return []WrappedKey{k.Current}
	}
	return []WrappedKey{k.Current, *k.Pending}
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

// Settings returns the properties that store k. The last one is volume.PropKey.
func (k Key) Settings() ([]zfs.Setting, error) {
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

// HasKey reports whether d has a key record, even a damaged one.
func HasKey(d zfs.Dataset) bool {
	_, ok := d.Own(volume.PropKey)
	return ok
}

// ReadKey returns the key record of d. It returns fault.Precondition if the record is
// missing or damaged.
func ReadKey(d zfs.Dataset) (Key, error) {
	var k Key
	raw, err := joinKeyParts(d)
	if err == nil {
		err = json.Unmarshal(raw, &k)
	}
	if err == nil && (k.ID == "" || k.Current.KMS == "" || len(k.Current.Ciphertext) == 0) {
		err = errors.New("the wrapped key is missing")
	}
	if err != nil {
		return Key{}, fault.New(fault.Precondition, "invalid property %s on %s (%v): restore the property from a file of `tarn keys export` with `tarn keys import`", volume.PropKey, d.Name, err)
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

// KeyProperties returns the properties of d that store its key record.
func KeyProperties(d zfs.Dataset) map[string]string {
	properties := map[string]string{}
	for _, name := range append(KeyPartNames(d), volume.PropKey) {
		properties[name], _ = d.Own(name)
	}
	return properties
}

// KeyPartNames returns the properties of d that store parts of a key record, even of an earlier one.
func KeyPartNames(d zfs.Dataset) []string { return d.OwnPropertyNames(volume.PropKey + ".") }

// HasReceivedKey reports whether d is a raw replica whose key record this host has never written.
func HasReceivedKey(d zfs.Dataset) bool { return d.IsReceived(volume.PropKey) }

// noAutoUnlock keeps systemd from asking for the key on the console at boot
// (zfs-mount-generator(8)).
var noAutoUnlock = zfs.Setting{Name: "org.openzfs.systemd:ignore", Value: "on"}

// AddTo adds the record to the properties of a new dataset.
func (k Key) AddTo(spec *zfs.Spec) error {
	list, err := k.Settings()
	spec.Properties = append(slices.Concat(spec.Properties, list), noAutoUnlock)
	return err
}

// WrongKeyError returns fault.Precondition for a key that the KMS unwraps and ZFS cannot use.
func (w WrappedKey) WrongKeyError() error {
	return fault.New(fault.Precondition, "KMS %q (key ID %q) returned a different key than the dataset has: check the plugin, and check whether someone ran `zfs change-key`", w.KMS, w.KeyID)
}
