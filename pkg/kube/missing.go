package kube

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const contentsPath = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents"

// storageObject has the fields of a PersistentVolume or a VolumeSnapshotContent that name its data.
type storageObject struct {
	Metadata objectMeta
	Spec     struct {
		CSI                                   struct{ Driver, VolumeHandle string }
		Capacity                              struct{ Storage string }
		Driver, PersistentVolumeReclaimPolicy string
		ClaimRef, VolumeSnapshotRef           Reference
	}
	Status struct{ SnapshotHandle, Phase string }
}

// MissingFrom describes the claims and snapshots of a pool that its copy lacks or has in an older size. The
// copy has the given sizes by volume ID, and the given snapshot IDs. After an error, the list is incomplete.
func MissingFrom(ctx context.Context, api Getter, driver, pool string, sizes map[string]int64, snapshots []string) (list []string, err error) {
	volumes, _, err := listAll[storageObject](ctx, api, strings.TrimSuffix(volumesPath, "/"), "")
	if err != nil {
		return nil, err
	}
	for _, pv := range volumes {
		id, name := pv.Spec.CSI.VolumeHandle, "PersistentVolume "+pv.Metadata.Name
		if claim := pv.Spec.ClaimRef; claim.Name != "" {
			name = "claim " + claim.Namespace + "/" + claim.Name
		}
		wanted, _ := input.Size(pv.Spec.Capacity.Storage) // the API server has validated it
		switch bytes, exists := sizes[id]; {
		case pv.Spec.CSI.Driver != driver || !strings.HasPrefix(id, pool+"/"):
		case !exists:
			list = append(list, name+" is missing")
		case bytes < wanted:
			list = append(list, fmt.Sprintf("%s has %s instead of %s", name, volume.Size(bytes), volume.Size(wanted)))
		}
	}
	contents, _, err := listAll[storageObject](ctx, api, contentsPath, "")
	if StatusCode(err) == http.StatusNotFound { // the cluster does not use snapshots
		return list, nil
	}
	for _, c := range contents {
		if id, ref := c.Status.SnapshotHandle, c.Spec.VolumeSnapshotRef; c.Spec.Driver == driver && strings.HasPrefix(id, pool+"/") && !slices.Contains(snapshots, id) {
			list = append(list, "snapshot "+ref.Namespace+"/"+ref.Name+" is missing")
		}
	}
	return list, err
}
