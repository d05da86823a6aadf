package simulation

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// claim is the truth about a claim's name at one site. It outlives the claim, and reads none of Tarn's records.
type claim struct {
	name string
	// extraBytes is what the claim requests beyond the usual size.
	extraBytes int64
	// uuid is the volume that the claim has used last, data is its last data, and cluster the cluster of that use.
	uuid, data, cluster string
	id                  volume.ID
	// node runs the claim's next pod. It is empty for the first node.
	node string
	// isRecordable is true once Tarn has had the chance to store in the repository that the claim uses this volume.
	isRecordable bool
	// hasLostItsPool is true if no pool can remember that volume, after a loss or on the user's request.
	hasLostItsPool bool
	// replaced is the volume that an exchange has moved to the trash for the present one, or empty.
	replaced string
	// choices counts the times that the claim has got another volume or ID.
	choices int
	// lacksRecord is true if version 0.5.0 has made the last choice.
	lacksRecord bool
	// hasUnrelatedVolumes is true if nothing can have recorded that one of the claim's volumes replaces another. An earlier
	// version or a late request has made one, or a new cluster has started empty, as a staging cluster would.
	hasUnrelatedVolumes bool
}

// use notes that the claim now has a volume.
func (s *site) use(c *claim, d dataset) {
	if c.uuid != d.UUID || c.id != d.ID || c.cluster != s.cluster.id {
		c.isRecordable, c.lacksRecord, c.replaced = false, false, ""
		c.choices++
	}
	c.uuid, c.id, c.data, c.cluster, c.hasLostItsPool = d.UUID, d.ID, d.data, s.cluster.id, false
	s.hasHadClaim, s.wasUnnamed = true, s.wasUnnamed || s.installation == ""
	for _, other := range s.allSites() {
		other.mayHaveUnseenCopy = other.mayHaveUnseenCopy || other != s && other.hasHadClaim
	}
}

// survivor is the best copy that is left of a claim's data.
type survivor struct {
	exists bool
	// uuid is the volume that has the data, in a pool or in its backups.
	uuid, data string
	// target is empty for a volume in a pool or its trash.
	target string
}

// survivorOf looks for a volume in the pools, and then in the backups.
func (s *site) survivorOf(uuid string) survivor {
	if d, exists := s.datasets()[uuid]; exists {
		return survivor{true, uuid, d.data, ""}
	}
	return s.backupOf(uuid)
}

// backupOf returns a volume's newest backup, or else a backup with the data that the volume has started with.
func (s *site) backupOf(uuid string) survivor {
	all := s.backups()
	i := slices.IndexFunc(all, func(b stored) bool { return b.UUID == uuid })
	if start := s.states[uuid]; i < 0 && len(start) > 0 && start[0] != "" {
		i = slices.IndexFunc(all, func(b stored) bool {
			return b.data == start[0] && b.Host == s.name && !isTrial(b.Owner.Claim) && s.older[uuid][b.Data]
		})
	}
	if i < 0 {
		return survivor{}
	}
	return survivor{true, all[i].UUID, all[i].data, all[i].target}
}

// isUnknowable reports whether all evidence of the claim's last volume is lost, so that any of its data is acceptable.
func (c *claim) isUnknowable() bool { return c.hasLostItsPool && !c.isRecordable }

// hasRival reports whether another site has had a claim, and no names tell the two apart.
func (s *site) hasRival() bool {
	return slices.ContainsFunc(s.allSites(), func(other *site) bool {
		lacksName := s.installation == "" || s.wasUnnamed || other.wasUnnamed
		return other != s && other.hasHadClaim && lacksName
	})
}

// mayBeSucceeded reports whether the site was lost before it could object to an unnamed rival's copy of its data. That
// rival looks like its rebuild, which docs/development/rebind.md accepts.
func (s *site) mayBeSucceeded() bool { return s.wasLostUnaware && s.hasRival() }

// hasFork reports whether only a user can decide which data the claim gets.
func (s *site) hasFork(c *claim, best survivor) bool {
	isLost := c.uuid != "" && !best.exists
	isNewToThisCluster := c.cluster != s.cluster.id
	hasUnnamedBackup := s.wasUnnamed && (best.target != "" || s.lacksSuccession)
	return isLost || c.isUnknowable() || c.hasUnrelatedVolumes || isNewToThisCluster && (s.hasRival() || hasUnnamedBackup)
}

func (s *site) isForeign(data string) bool { return data != "" && !strings.HasPrefix(data, s.name) }

// judgeData checks the data that a claim has got without an annotation.
func (s *site) judgeData(c *claim, best survivor, got string, o *claimObject) {
	isWarned := o.hasEvent(kube.ReasonEarlierVolume)
	switch {
	case got == c.data:
	case got == best.data:
		isTold := isWarned || o.hasEvent("from its backup") || c.hasLostItsPool && (got == "" || best.target == "")
		s.require(isTold, silentLoss, "%s has %q instead of %q", c.name, got, c.data)
	case s.mayBeSucceeded() && c.cluster != s.cluster.id && o.hasEvent("another cluster has written"):
	case s.isForeign(got):
		isRebuildToAnyReader := s.hasRival() && !best.exists && c.cluster != s.cluster.id
		s.require(isRebuildToAnyReader, foreignData, "%s has %q instead of %q", c.name, got, best.data)
		s.require(isWarned, silentForeign, "%s has %q", c.name, got)
	default:
		s.require(c.isUnknowable(), wrongData, "%s has %q instead of %q", c.name, got, best.data)
	}
}

// judgeRestore checks the data of a restore that has named only the claim.
func (s *site) judgeRestore(c *claim, best survivor, got string) {
	if got != best.data && c.isRecordable {
		s.require(!s.isForeign(got), foreignData, "the restore of %s has %q instead of %q", c.name, got, best.data)
		s.require(s.isForeign(got), wrongRestore, "the restore of %s has %q instead of %q", c.name, got, best.data)
	}
}
