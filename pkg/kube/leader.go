package kube

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

const (
	leaderInterval = 10 * time.Second
	// leaderTimeout is the age at which a Lease counts as abandoned. A sidecar renews it every five seconds.
	leaderTimeout = 2 * time.Minute
)

// notInLeaseNames matches what sanitizeName of csi-lib-utils replaces in the names of a Lease and its leader.
var notInLeaseNames = regexp.MustCompile("[^a-zA-Z0-9-]")

// Leader reads the result of external-provisioner's leader election, so that only one router reports problems.
// It takes no part in that election, and must guard nothing that two routers may not do at once.
type Leader struct {
	Driver string
	Log    logrus.FieldLogger

	isElsewhere atomic.Bool
}

// IsHere returns false only if another pod is known to lead, because a doubled report is better than a missing one.
func (l *Leader) IsHere() bool { return !l.isElsewhere.Load() }

// Run reads the Lease until ctx ends.
func (l *Leader) Run(ctx context.Context, api *Client) error {
	self, err := os.Hostname() // the containers of a pod share it
	if err != nil {
		return err
	}
	var once op.LogOnce
	op.Every(ctx, leaderInterval, func() bool {
		if err := l.read(ctx, api, self); ctx.Err() == nil && once.IsNewError("read", err) {
			l.Log.WithError(err).Warn("cannot read the provisioner's Lease, will retry")
		}
		return true
	})
	return nil
}

func (l *Leader) read(ctx context.Context, api *Client, self string) error {
	found, err := api.leases().Get(ctx, notInLeaseNames.ReplaceAllString(l.Driver, "-"), metav1.GetOptions{})
	leader, renewed := ptr.Deref(found.Spec.HolderIdentity, ""), ptr.Deref(found.Spec.RenewTime, metav1.MicroTime{})
	l.isElsewhere.Store(leader != "" && leader != notInLeaseNames.ReplaceAllString(self, "-") && time.Since(renewed.Time) < leaderTimeout)
	return IgnoreStatus(err, http.StatusNotFound)
}
