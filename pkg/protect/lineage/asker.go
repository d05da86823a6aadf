package lineage

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// asker is the cluster for which Decide works. It is empty for a command, which has no cluster, and goes by its host's pools.
type asker struct {
	// clusters starts with the cluster's ID, and continues with the clusters whose volumes `tarn recover` has given to it.
	clusters []string
}

func newAsker(cluster string, list Volumes) (a asker) {
	if cluster == "" {
		return a
	}
	a.clusters = []string{cluster}
	for _, c := range list {
		if c.Assignment.OwnCluster() == cluster && c.Choice.Cluster != "" {
			a.clusters = append(a.clusters, c.Choice.Cluster)
		}
	}
	return a
}

// owns reports whether the asker has chosen a volume. One without a known cluster counts if it is from the asker's pools.
func (a asker) owns(c reassign.Candidate) bool {
	isUnknownToPools := c.Place == record.InBackup && c.Backup.Loss == ""
	isOnlyInRepository := isUnknownToPools || c.Place == record.Lost
	if isCommand := len(a.clusters) == 0; isCommand || c.Choice.Cluster == "" {
		return !isOnlyInRepository || c.Backup.Standing == reassign.Own
	}
	return slices.Contains(a.clusters, c.Choice.Cluster)
}

// hasChosen reports whether the asker itself has made the choice of a volume that it owns, after a search. An earlier or
// unknown cluster's choice need not be the last one, because a recovery can be incomplete.
func (a asker) hasChosen(c reassign.Candidate) bool {
	isCommand := len(a.clusters) == 0
	return c.Choice.IsInformed && (isCommand || c.Choice.Cluster == a.clusters[0])
}

// maySucceed reports whether the cluster that has chosen next can replace the choices of the one that has chosen old.
func (a asker) maySucceed(next, old reassign.Candidate) bool {
	if a.owns(old) {
		return a.owns(next) // the asker is alive, so no other cluster succeeds it
	}
	isSameCluster := old.Choice.Cluster == "" || old.Choice.Cluster == next.Choice.Cluster
	// A rebuild would have recovered a volume that is still in a pool, so the other cluster has only copied it.
	isOnlyCopied := IsAtHand(old) && !IsAtHand(next)
	continuesCluster := slices.Contains(next.Choice.Continues, old.Choice.Cluster) && !isOnlyCopied
	return isSameCluster || continuesCluster
}

// IsOwn reports whether a cluster has chosen one of the volumes, or has recovered it.
func (list Volumes) IsOwn(c reassign.Candidate, cluster string) bool {
	return newAsker(cluster, list).owns(c)
}
