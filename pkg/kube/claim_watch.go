package kube

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// watchTime is the time after which the API server ends a watch.
const watchTime = 5 * time.Minute

// ClaimChange is an event of a watch. Claim is the zero value if only the version has changed.
type ClaimChange struct {
	Claim
	IsGone bool
	// Version lets a later watch continue after this event.
	Version string
}

// Claims returns the claims of all namespaces, including those that are being deleted, and a version for WatchClaims.
func (c Cluster) Claims(ctx context.Context) (all []Claim, version string, _ error) {
	list, version, err := ListAll[*corev1.PersistentVolumeClaim](ctx, c.API.Core.PersistentVolumeClaims("").List, metav1.ListOptions{})
	for _, o := range list {
		all = append(all, claimFrom(o, c.Driver))
	}
	return all, version, err
}

// WatchClaims calls handle for each change after a version, in order, which an informer would not guarantee across its lists.
// It returns nil when the API server ends the
// watch, and an error with the status 410 if the API server has discarded some of these changes.
func (c Cluster) WatchClaims(ctx context.Context, version string, handle func(ClaimChange)) error {
	ctx, cancel := context.WithTimeout(ctx, watchTime+requestTimeout)
	defer cancel()
	changes, err := c.API.Watches.Core.PersistentVolumeClaims("").Watch(ctx, metav1.ListOptions{
		ResourceVersion: version, AllowWatchBookmarks: true, TimeoutSeconds: new(int64(watchTime.Seconds())),
	})
	if err != nil {
		return err
	}
	defer changes.Stop()
	for change := range changes.ResultChan() {
		switch o, isClaim := change.Object.(*corev1.PersistentVolumeClaim); {
		case !isClaim:
			return apierrors.FromObject(change.Object)
		case change.Type == watch.Bookmark:
			handle(ClaimChange{Version: o.ResourceVersion})
		default:
			handle(ClaimChange{claimFrom(o, c.Driver), change.Type == watch.Deleted, o.ResourceVersion})
		}
	}
	return nil
}
