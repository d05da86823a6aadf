package kube

import (
	"context"
	"net/http"

	corev1 "k8s.io/api/core/v1"
)

// beingDeleted is the annotation with which the snapshot-controller marks the content of a deleted VolumeSnapshot.
const beingDeleted = "snapshot.storage.kubernetes.io/volumesnapshot-being-deleted"

// ExpectedData returns the IDs of the volumes and snapshots that the cluster takes to exist, each with the namespace and the
// name of its claim or VolumeSnapshot. It omits objects that are not finished, not bound, or being deleted.
func ExpectedData(ctx context.Context, api *Client, driver string) (map[string]string, error) {
	volumes, err := api.volumes(ctx, driver)
	if err != nil {
		return nil, err
	}
	contents, err := api.snapshotContents(ctx, driver)
	// A cluster without snapshots lacks the resource, and an installation without them lacks the right.
	if err := IgnoreStatus(err, http.StatusNotFound, http.StatusForbidden); err != nil {
		return nil, err
	}
	names := map[string]string{}
	for _, pv := range volumes {
		if pv.Status.Phase == corev1.VolumeBound && pv.DeletionTimestamp == nil {
			names[VolumeID(pv, driver)] = ClaimName(pv)
		}
	}
	for _, c := range contents {
		if isLeaving := c.Metadata.DeletionTimestamp != nil || c.Metadata.Annotations[beingDeleted] != ""; c.Status.IsReady && !isLeaving {
			names[c.Status.ID] = c.snapshotName()
		}
	}
	return names, nil
}
