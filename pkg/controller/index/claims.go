package index

import (
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Claim is what the index knows about the claim of a dataset.
type Claim struct {
	Owner      volume.Owner
	Assignment record.Assignment
}

func claimOf(r *record.Volume) Claim { return Claim{record.ReadOwner(r.Dataset), r.Assignment()} }

// SetClaim records the claim of a dataset, which does not have to exist yet.
func (x *Index) SetClaim(dataset string, c Claim) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.setClaim(dataset, c)
}

func (x *Index) setClaim(dataset string, c Claim) {
	if c.Owner.Claim != "" {
		x.claims.set(dataset, c)
	}
}

func (x *Index) moveClaim(from, to string, r *record.Volume) {
	x.claims.drop(from)
	x.setClaim(to, claimOf(r))
}

// DatasetsOf returns the volumes and tombstones that may have the namespace and the claim of o.
func (x *Index) DatasetsOf(pool string, o volume.Owner) (map[string]Claim, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.loaded {
		return nil, notLoadedError(pool)
	}
	found := map[string]Claim{}
	for dataset, c := range x.claims.entries {
		if c.Owner.HasClaimOf(o) {
			found[dataset] = c
		}
	}
	return found, nil
}

// SnapshotsOf returns the CSI snapshots of a dataset.
func (x *Index) SnapshotsOf(dataset string) (list []volume.SnapshotID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, at := range x.snapshots.entries {
		if at.Dataset == dataset {
			list = append(list, id)
		}
	}
	return list
}

// RenameVolume records that the volume r has a new dataset and claim. Its snapshots keep their IDs.
func (x *Index) RenameVolume(r *record.Volume, to string, c Claim) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.moveSnapshots(r.Dataset.Name, to, r.IndexKey())
	x.origins.markChanged(r.IndexKey()) // as in RestoreTombstone
	x.copies.drop(r.ID)
	x.claims.drop(r.Dataset.Name)
	x.setClaim(to, c)
}
