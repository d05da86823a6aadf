package controller

import (
	"fmt"
	"maps"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// difference compares a new CreateVolume request with the request that created the volume.
// It returns a description of the first mismatch, or "" if the requests are compatible.
func (c creation) difference(r *record.Volume) string {
	if encoded := record.EncodeName(c.request.Name); encoded != r.Name {
		return fmt.Sprintf("the name is %s, not %s", r.Name, encoded)
	}
	if was, is := r.Source.Requested(), c.request.Source; was != is {
		return fmt.Sprintf("the content source was %s and is now %s", was, is)
	}
	want := c.Params.Canonical()
	// Compare the protocol first. If the protocols differ, their default parameters also differ,
	// and the error would otherwise mention a parameter that the user never set.
	for _, key := range append([]string{"protocol"}, slices.Sorted(maps.Keys(class.Merge(want, r.Request.Parameters)))...) {
		if was, is := r.Request.Parameters[key], want[key]; class.NormalizeValue(key, was) != class.NormalizeValue(key, is) {
			return fmt.Sprintf("parameter %s was %q and is now %q", key, was, is)
		}
	}
	if !class.SameCaps(r.Request.Capabilities, c.caps) {
		return fmt.Sprintf("the capabilities were %s and are now %s", class.JoinCaps(r.Request.Capabilities), class.JoinCaps(c.caps))
	}
	if size := c.request.Size; !size.Contains(r.CreatedBytes) {
		return fmt.Sprintf("its size was %s, but the request requires %s with a limit of %s", volume.Size(r.CreatedBytes), volume.Size(size.RequiredBytes), volume.Size(size.LimitBytes))
	}
	return ""
}
