package catalog

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// origin describes the volumes of one installation as it was between two rebuilds. Volumes have the same origin
// if they share a cluster, a parent dataset or a receipt.
type origin struct {
	// keys has the result of keysOf for each backup.
	keys map[string]bool
	// names has the names of the installation, and clusters the IDs of its clusters.
	names, clusters map[string]bool
	// label identifies an origin without a name.
	label string
}

// The prefixes of keys.
const (
	byCluster = "cluster "
	byParent  = "parent "
	byReceipt = "receipt "
	byVolume  = "volume "
)

// ownCluster returns the cluster of a backup, or "" if the volume is a restored copy that may only have inherited the
// cluster of its original. Version 0.4.0 did not record that, so its copies count only if the original is known to
// have had another cluster. clusters has the clusters of all volumes by UUID.
func (b Backup) ownCluster(clusters map[string]map[string]bool) string {
	if isOldCopy := b.Parent == "" && len(b.Predecessors) > 0; isOldCopy {
		ofOriginal := clusters[b.Predecessors[0]]
		if mayBeInherited := ofOriginal == nil || ofOriginal[b.Cluster]; mayBeInherited {
			return ""
		}
	}
	return b.assignment().OwnCluster()
}

func keysOf(b Backup, receipt, cluster string) []string {
	keys := []string{byVolume + b.UUID, byReceipt + receipt}
	if b.Parent != "" {
		keys[1] = byParent + b.Parent
	}
	if cluster != "" {
		keys = append(keys, byCluster+cluster)
	}
	return keys
}

func clustersOf(receipts map[string]Receipt) map[string]map[string]bool {
	clusters := map[string]map[string]bool{}
	for _, r := range receipts {
		for _, b := range r.Backups {
			if clusters[b.UUID] == nil {
				clusters[b.UUID] = map[string]bool{}
			}
			clusters[b.UUID][b.Cluster] = true
		}
	}
	return clusters
}

// findOrigins returns the origin of each volume by UUID.
func findOrigins(receipts map[string]Receipt) map[string]*origin {
	byKey, byUUID, clusters := map[string]*origin{}, map[string]*origin{}, clustersOf(receipts)
	for id, r := range receipts {
		for _, b := range r.members() {
			keys := keysOf(b, id, b.ownCluster(clusters))
			o := &origin{keys: setOf(keys)}
			for _, key := range keys {
				if other := byKey[key]; other != nil && other != o {
					o = merge(o, other, byKey)
				}
				byKey[key] = o
			}
		}
	}
	for _, r := range receipts {
		for _, b := range r.members() {
			byUUID[b.UUID] = byKey[byVolume+b.UUID]
			byUUID[b.UUID].add(b, b.ownCluster(clusters))
		}
	}
	return byUUID
}

// members returns the backups of a receipt, and its choices in the same form.
func (r Receipt) members() []Backup {
	list := slices.Clip(r.Backups)
	for _, chosen := range r.Choices {
		list = append(list, chosen.asBackup())
	}
	return list
}

// merge moves the keys of the smaller origin to the larger one, and returns that.
func merge(a, b *origin, byKey map[string]*origin) *origin {
	if len(a.keys) < len(b.keys) {
		a, b = b, a
	}
	for key := range b.keys {
		if a.keys[key] = true; byKey[key] == b {
			byKey[key] = a
		}
	}
	return a
}

func (o *origin) add(b Backup, cluster string) {
	if o.names == nil {
		o.names, o.clusters = map[string]bool{}, map[string]bool{}
		lasting := slices.DeleteFunc(slices.Collect(maps.Keys(o.keys)), func(key string) bool { return strings.HasPrefix(key, byReceipt) })
		sum := sha256.Sum256([]byte(slices.Min(lasting)))
		o.label = fmt.Sprintf("unnamed-%x", sum[:4])
	}
	if b.Installation != "" {
		o.names[b.Installation] = true
	}
	if cluster != "" {
		o.clusters[cluster] = true
	}
}

// name returns the installation of the origin's unnamed backups, or "" if that is not clear.
func (o *origin) name() string {
	if len(o.names) != 1 {
		return ""
	}
	return slices.Collect(maps.Keys(o.names))[0]
}

// String returns the value for --installation.
func (o *origin) String() string {
	if len(o.clusters) == 0 {
		return cmp.Or(o.name(), o.label)
	}
	return cmp.Or(o.name(), slices.Min(slices.Collect(maps.Keys(o.clusters))))
}

func (o *origin) isAnonymous() bool { return len(o.clusters)+len(o.names) == 0 }

// allOrigins returns each origin once.
func (c *Catalog) allOrigins() []*origin {
	set := map[*origin]bool{}
	for _, o := range c.origins {
		set[o] = true
	}
	return slices.Collect(maps.Keys(set))
}

// InstallationOf returns the name of the installation that has made a volume's backups, or else its cluster.
func (c *Catalog) InstallationOf(s Series) string {
	return cmp.Or(s.installation(), c.origins[s[0].UUID].String())
}
