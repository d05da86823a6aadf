package record

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Claims records the sizes that users requested for volumes. A requested size can be smaller
// than the real size of the volume.
//
// The driver reports the requested size as the size of a snapshot. If it reported the real
// size, external-provisioner would refuse to restore the snapshot into a
// PersistentVolumeClaim of the original size.
//
// For a group snapshot, the map key identifies a member volume. In all other cases, the map
// key is the real size in bytes. An entry therefore applies to one real size only, and stays
// correct if a resize fails or is done outside the driver.
type Claims map[string]int64

// ReadClaims returns the requested sizes that are stored on a dataset. It returns nil if the
// property is missing or damaged. That is safe, because callers can fall back on the real
// size.
func ReadClaims(d zfs.Dataset) Claims {
	c, _ := readJSON[Claims](d, volume.PropClaimed)
	return c
}

func sizeKey(bytes int64) string { return strconv.FormatInt(bytes, 10) }

// Of returns the requested size that is stored in c[key]. If there is no valid entry, it returns
// bytes, the real size.
func (c Claims) Of(key string, bytes int64) int64 {
	if n := c[key]; n > 0 {
		return min(n, bytes)
	}
	return bytes
}

// ofVolume returns the size that was requested for a volume, given the volume's real size in
// bytes. If no requested size is recorded, ofVolume returns an estimate.
func (c Claims) ofVolume(p class.Params, bytes int64) int64 {
	if key := sizeKey(bytes); c[key] > 0 {
		return c.Of(key, bytes)
	}
	return estimateClaim(bytes, p.BlockBytes())
}

// AppendTo encodes c as a ZFS property and appends the property to the list. If c is empty,
// the list is returned unchanged.
func (c Claims) AppendTo(list []zfs.Setting) ([]zfs.Setting, error) {
	if len(c) == 0 {
		return list, nil
	}
	raw, err := json.Marshal(c)
	if err != nil {
		return nil, fmt.Errorf("cannot encode %s: %w", volume.PropClaimed, err)
	}
	return append(list, zfs.Setting{Name: volume.PropClaimed, Value: string(raw)}), nil
}

// estimateClaim guesses the size that was requested for a volume from the volume's real
// size. Rounding the result up to whole blocks always gives the real size again.
func estimateClaim(bytes, block int64) int64 {
	if block <= 1 || bytes < block {
		return bytes
	}
	for _, unit := range []int64{1 << 30, 1e9, 1 << 20, 1e6} {
		if rest := bytes % unit; rest < block {
			return bytes - rest
		}
	}
	return bytes - block + 1
}

// NewClaims returns the record of the requested size for a new volume. It returns nil if no
// record is needed: the requested size equals the real size, and estimateClaim would guess
// it correctly. This is typical for a whole number of gibibytes.
func NewClaims(p class.Params, required, bytes int64) Claims {
	if required == 0 {
		required = bytes
	}
	if required == bytes && estimateClaim(bytes, p.BlockBytes()) == bytes {
		return nil
	}
	return Claims{sizeKey(bytes): required}
}

// ClaimedBytes returns the size that was requested for the volume.
func (r *Volume) ClaimedBytes() int64 {
	return ReadClaims(r.Dataset).ofVolume(r.Params, r.SizeBytes)
}

// AddClaim stores the requested size of volume r in c, for use by a snapshot. No entry is
// needed if the requested size equals the real size.
func (c Claims) AddClaim(key string, r *Volume) {
	if n := r.ClaimedBytes(); n < r.SizeBytes {
		c[key] = n
	}
}

// ExpandedClaims returns the requested sizes to store when the volume is expanded. It
// returns nil if the stored values are already correct.
//
// When the volume grows, the result has entries for the old and the new size. The old entry
// is needed because `zfs set` can store the entries and then fail to resize.
func (r *Volume) ExpandedClaims(required, bytes int64) Claims {
	known := ReadClaims(r.Dataset).ofVolume(r.Params, bytes)
	if required == known {
		return nil
	}
	if bytes > r.SizeBytes {
		return Claims{sizeKey(r.SizeBytes): r.ClaimedBytes(), sizeKey(bytes): required}
	}
	// An interrupted call may have resized the volume without recording the requested size. In
	// that case, record the requested size now.
	if required < known && required > bytes-r.Params.BlockBytes() {
		return Claims{sizeKey(bytes): required}
	}
	return nil
}
