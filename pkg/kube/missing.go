package kube

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// MissingFrom describes the claims and snapshots of a pool that its copy lacks or has in an older size. The
// copy has the given sizes by volume ID, and the given snapshot IDs. After an error, the list is incomplete.
func MissingFrom(ctx context.Context, api *Client, driver, pool string, sizes map[string]int64, snapshots []string) (list []string, err error) {
	volumes, err := api.volumes(ctx, driver)
	if err != nil {
		return nil, err
	}
	for _, pv := range volumes {
		id, name, wanted := VolumeID(pv, driver), "PersistentVolume "+pv.Name, pv.Spec.Capacity.Storage().Value()
		if claim := ClaimName(pv); claim != "" {
			name = "claim " + claim
		}
		switch bytes, exists := sizes[id]; {
		case !strings.HasPrefix(id, pool+"/"):
		case !exists:
			list = append(list, name+" is missing")
		case bytes < wanted:
			list = append(list, fmt.Sprintf("%s has %s instead of %s", name, volume.Size(bytes), volume.Size(wanted)))
		}
	}
	contents, err := api.snapshotContents(ctx, driver)
	for _, c := range contents {
		if id := c.Status.ID; strings.HasPrefix(id, pool+"/") && !slices.Contains(snapshots, id) {
			list = append(list, "snapshot "+c.snapshotName()+" is missing")
		}
	}
	return list, IgnoreStatus(err, http.StatusNotFound)
}
