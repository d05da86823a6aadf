package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

func exceedsQuota(err error) bool {
	return kubectl.IsForbidden(err) && strings.Contains(err.Error(), "exceeded quota")
}

// checkQuotas predicts whether the new claim fits once the old one is gone. A namespace can exceed a quota that was
// set after its claims were created.
func (j *job) checkQuotas(ctx context.Context) error {
	quotas, err := kubectl.List[kubectl.Quota](ctx, j.Kube, j.name().Namespace)
	if err != nil {
		return fmt.Errorf("cannot check whether the namespace's quota has room for the new claim: %w", err)
	}
	bytes := bytesOf(j.journal.Claim.Requests["storage"])
	released, taken := quotaUsage(j.claim.Spec.StorageClassName, bytes), quotaUsage(j.nextClass(), bytes)
	for _, q := range quotas {
		for _, resource := range slices.Sorted(maps.Keys(taken)) {
			limit, isLimited := q.Status.Hard[resource]
			usedAfterwards := bytesOf(q.Status.Used[resource]) - released[resource] + taken[resource]
			if isLimited && usedAfterwards > bytesOf(limit) {
				err = errors.Join(err, fmt.Errorf("the ResourceQuota %s would refuse the new claim, because its %s is %s: raise that limit", q.Name, resource, limit))
			}
		}
	}
	return err
}

// quotaUsage returns what a claim counts in a quota (Usage in pkg/quota/v1/evaluator/core/persistent_volume_claims.go).
func quotaUsage(class string, bytes int64) map[string]int64 {
	ofClass := class + ".storageclass.storage.k8s.io/"
	return map[string]int64{
		"requests.storage": bytes, "persistentvolumeclaims": 1, "count/persistentvolumeclaims": 1,
		ofClass + "requests.storage": bytes, ofClass + "persistentvolumeclaims": 1,
	}
}
