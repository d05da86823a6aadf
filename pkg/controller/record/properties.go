package record

import (
	"encoding/json"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// IsMarked reports whether Tarn created a dataset or snapshot.
func IsMarked(d zfs.Dataset) bool {
	_, marked := d.Own(volume.PropName)
	return marked
}

// UUIDOf returns the stored UUID of a dataset without validating it, or "".
func UUIDOf(d zfs.Dataset) string {
	uuid, _ := d.Own(volume.PropUUID)
	return uuid
}

// UUIDSetting returns the property that stores a volume's UUID.
func UUIDSetting(uuid string) zfs.Setting { return zfs.Setting{Name: volume.PropUUID, Value: uuid} }

// ProtocolOf returns the stored protocol of a volume. It works even if the request is damaged.
func ProtocolOf(d zfs.Dataset) string {
	protocol, _ := d.Own(volume.PropProtocol)
	return protocol
}

// DriverMark is the owner of a parent dataset, as seen from that dataset or one below it.
type DriverMark struct {
	// Driver is empty if no ancestor has an owner.
	Driver string
	// Own is true if the dataset itself has the mark. Received is true if that mark came from
	// `zfs receive`, which means that the dataset is a backup.
	Own, Received bool
}

// ReadDriverMark returns the owner of d or of its nearest marked ancestor.
func ReadDriverMark(d zfs.Dataset) DriverMark {
	driver, _ := d.Value(volume.PropDriver)
	_, own := d.Own(volume.PropDriver)
	return DriverMark{Driver: driver, Own: own, Received: d.IsReceived(volume.PropDriver)}
}

// IsLocal reports whether a driver on this host has served the dataset as a parent.
func (m DriverMark) IsLocal() bool { return m.Own && !m.Received }

// DriverSetting returns the property that marks a parent dataset as owned by a driver.
func DriverSetting(driver string) zfs.Setting {
	return zfs.Setting{Name: volume.PropDriver, Value: driver}
}

// NeedsIsolation reports whether a parent dataset has volume.PropIsolation.
func NeedsIsolation(parent zfs.Dataset) bool {
	value, _ := parent.Own(volume.PropIsolation)
	return value == volume.IsolationRequired
}

// IsolationSetting is the property that NeedsIsolation reads.
var IsolationSetting = zfs.Setting{Name: volume.PropIsolation, Value: volume.IsolationRequired}

// ReadFingerprint returns the fingerprint of the CHAP master key that a parent dataset has used.
func ReadFingerprint(parent zfs.Dataset) (fingerprint string, recorded bool) {
	return parent.Own(volume.PropMasterKey)
}

// FingerprintSetting returns the property that ReadFingerprint reads.
func FingerprintSetting(fingerprint string) zfs.Setting {
	return zfs.Setting{Name: volume.PropMasterKey, Value: fingerprint}
}

// ReadKeyFileFingerprint returns the fingerprint that a master key from a file must have.
func ReadKeyFileFingerprint(parent zfs.Dataset) (fingerprint string, recorded bool) {
	return parent.Own(volume.PropKeyFile)
}

// KeyFileSetting returns the property that ReadKeyFileFingerprint reads.
func KeyFileSetting(fingerprint string) zfs.Setting {
	return zfs.Setting{Name: volume.PropKeyFile, Value: fingerprint}
}

// ReadZone returns the zone of a parent dataset, or "". A dataset below the parent inherits the zone.
func ReadZone(d zfs.Dataset) string {
	zone, _ := d.Value(volume.PropZone)
	return zone
}

// ZoneSetting returns the property that ReadZone reads.
func ZoneSetting(zone string) zfs.Setting { return zfs.Setting{Name: volume.PropZone, Value: zone} }

// jsonSetting encodes the value of a property.
func jsonSetting(name string, value any) (zfs.Setting, error) {
	raw, err := json.Marshal(value)
	return zfs.Setting{Name: name, Value: string(raw)}, err
}

// readJSON decodes a dataset's own property. It returns the zero value and false if that is missing or invalid.
// A missing property costs no allocation, because each reconcile asks each volume for several.
func readJSON[T any](d zfs.Dataset, name string) (zero T, ok bool) {
	raw, isStored := d.Own(name)
	if !isStored {
		return zero, false
	}
	var value T
	if json.Unmarshal([]byte(raw), &value) != nil {
		return zero, false
	}
	return value, true
}
