package api

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// These are the calls of `tarn recover`. They use SummarySocket, which a router has too.
const (
	PlanRecovery admin.Method[rebind.Selection, admin.None, rebind.Plan]        = "cluster/plan-recovery"
	Recover      admin.Method[rebind.Confirmation, admin.Progress, rebind.Plan] = "cluster/recover"
)

// ExplainClaim is the call of `tarn describe --decision`. It uses SummarySocket too.
const ExplainClaim admin.Method[volume.Owner, admin.None, rebind.Explanation] = "cluster/explain-claim"

// GetCluster returns the ID of the daemon's Kubernetes cluster, or "" if that is unknown. It uses SummarySocket too.
const GetCluster admin.Method[admin.None, admin.None, string] = "cluster/id"

var errNoCluster = fault.New(fault.Precondition, "this daemon cannot list the PersistentVolumes: run the command in the pod of the router or the controller, or connect this host to the new cluster")

// HandleRecovery registers the calls above. binder is nil outside Kubernetes.
func HandleRecovery(commands *admin.Server, binder *rebind.Binder) {
	GetCluster.Answer(commands, func(ctx context.Context, _ admin.None) (string, error) {
		if binder == nil {
			return "", nil
		}
		return binder.PlainOrder(ctx).Cluster, nil
	})
	ExplainClaim.Answer(commands, func(ctx context.Context, o volume.Owner) (rebind.Explanation, error) {
		if binder == nil {
			return rebind.Explanation{}, errNoCluster
		}
		return binder.Explain(ctx, o)
	})
	PlanRecovery.Answer(commands, func(ctx context.Context, s rebind.Selection) (rebind.Plan, error) {
		if binder == nil {
			return rebind.Plan{}, errNoCluster
		}
		return binder.Plan(ctx, s)
	})
	Recover.Handle(commands, func(ctx context.Context, c rebind.Confirmation, progress func(admin.Progress)) (rebind.Plan, error) {
		if binder == nil {
			return rebind.Plan{}, errNoCluster
		}
		return binder.Recover(ctx, c, progress)
	})
}
