package kube

import (
	"context"
	"net/http"
	"strings"
)

// beingDeleted is the annotation with which the snapshot-controller marks the content of a deleted VolumeSnapshot.
const beingDeleted = "snapshot.storage.kubernetes.io/volumesnapshot-being-deleted"

// dataObject is a PersistentVolume or a VolumeSnapshotContent.
type dataObject struct {
	Metadata struct {
		DeletionTimestamp string
		Annotations       map[string]string
	}
	Spec struct {
		CSI                         struct{ Driver, VolumeHandle string }
		Driver                      string
		ClaimRef, VolumeSnapshotRef Reference
	}
	Status struct {
		SnapshotHandle, Phase string
		ReadyToUse            bool
	}
}

// ExpectedData returns the IDs of the volumes and snapshots that the cluster takes to exist, each with the namespace and the
// name of its claim or VolumeSnapshot. It omits objects that are not finished, not bound, or being deleted.
func ExpectedData(ctx context.Context, api Getter, driver string) (map[string]string, error) {
	volumes, _, err := listAll[dataObject](ctx, api, strings.TrimSuffix(volumesPath, "/"), "")
	if err != nil {
		return nil, err
	}
	contents, _, err := listAll[dataObject](ctx, api, contentsPath, "")
	// A cluster without snapshots lacks the resource, and an installation without them lacks the right.
	if code := StatusCode(err); err != nil && code != http.StatusNotFound && code != http.StatusForbidden {
		return nil, err
	}
	names := map[string]string{}
	for _, pv := range volumes {
		if claim := pv.Spec.ClaimRef; pv.Spec.CSI.Driver == driver && pv.Status.Phase == "Bound" && pv.Metadata.DeletionTimestamp == "" {
			names[pv.Spec.CSI.VolumeHandle] = claim.Namespace + "/" + claim.Name
		}
	}
	for _, c := range contents {
		isLeaving := c.Metadata.DeletionTimestamp != "" || c.Metadata.Annotations[beingDeleted] != ""
		if snapshot := c.Spec.VolumeSnapshotRef; c.Spec.Driver == driver && c.Status.ReadyToUse && !isLeaving {
			names[c.Status.SnapshotHandle] = snapshot.Namespace + "/" + snapshot.Name
		}
	}
	return names, nil
}
