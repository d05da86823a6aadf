package kube

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	contentsPath = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents"
	// pageItems keeps a response below maxResponseBytes.
	pageItems = 200
)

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

func listObjects(ctx context.Context, api Getter, path string) (all []storageObject, err error) {
	for next := ""; ; {
		var page struct {
			Metadata struct{ Continue string }
			Items    []storageObject
		}
		if err := api.Get(ctx, fmt.Sprintf("%s?limit=%d&continue=%s", path, pageItems, url.QueryEscape(next)), &page); err != nil {
			return nil, err
		}
		if all, next = append(all, page.Items...), page.Metadata.Continue; next == "" {
			return all, nil
		}
	}
}

// MissingFrom describes the claims and snapshots of a pool that its copy lacks or has in an older size. The
// copy has the given sizes by volume ID, and the given snapshot IDs. After an error, the list is incomplete.
func MissingFrom(ctx context.Context, api Getter, driver, pool string, sizes map[string]int64, snapshots []string) (list []string, err error) {
	volumes, err := listObjects(ctx, api, strings.TrimSuffix(volumesPath, "/"))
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
	contents, err := listObjects(ctx, api, contentsPath)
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
