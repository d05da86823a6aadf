package kube

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// VolumeID returns the ID in a PersistentVolume of the driver, and "" for any other.
func VolumeID(pv *corev1.PersistentVolume, driver string) string {
	if csi := pv.Spec.CSI; csi != nil && csi.Driver == driver {
		return csi.VolumeHandle
	}
	return ""
}

// ClaimName returns NAMESPACE/NAME of the claim that a PersistentVolume names, or "".
func ClaimName(pv *corev1.PersistentVolume) string {
	if claim := pv.Spec.ClaimRef; claim != nil && claim.Name != "" {
		return claim.Namespace + "/" + claim.Name
	}
	return ""
}

// volumes returns the PersistentVolumes of a driver.
func (c *Client) volumes(ctx context.Context, driver string) ([]*corev1.PersistentVolume, error) {
	all, _, err := ListAll[*corev1.PersistentVolume](ctx, c.Core.PersistentVolumes().List, metav1.ListOptions{})
	return slices.DeleteFunc(all, func(pv *corev1.PersistentVolume) bool { return VolumeID(pv, driver) == "" }), err
}

// snapshotContent has the fields of a VolumeSnapshotContent that name its data.
type snapshotContent struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Driver   string                 `json:"driver"`
		Snapshot corev1.ObjectReference `json:"volumeSnapshotRef"`
	} `json:"spec"`
	Status struct {
		ID      string `json:"snapshotHandle"`
		IsReady bool   `json:"readyToUse"`
	} `json:"status"`
}

func (c snapshotContent) snapshotName() string {
	return c.Spec.Snapshot.Namespace + "/" + c.Spec.Snapshot.Name
}

// snapshotContents returns those of a driver. The status 404 means that the cluster has no snapshots.
func (c *Client) snapshotContents(ctx context.Context, driver string) (contents []snapshotContent, _ error) {
	resource := c.Custom.Resource(schema.GroupVersionResource{Group: snapshotGroup, Version: "v1", Resource: "volumesnapshotcontents"})
	all, _, err := ListAll[*unstructured.Unstructured](ctx, resource.List, metav1.ListOptions{})
	for _, o := range all {
		var content snapshotContent
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &content); err != nil {
			return nil, err
		}
		if content.Spec.Driver == driver {
			contents = append(contents, content)
		}
	}
	return contents, err
}
