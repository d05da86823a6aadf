package catalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Rivalry records that two clusters were alive together. It cancels any succession between them.
type Rivalry struct {
	// Witness is the cluster whose host has read new records of the cluster Other. A pool without a cluster counts as one.
	Witness string `json:"witness"`
	Other   string `json:"other"`
}

// Succession records that a cluster has taken over or restored a volume of an earlier one.
type Succession struct{ Cluster, Earlier string }

// indexClusters follows the indexing of the origins and the choices.
func (c *Catalog) indexClusters() {
	c.successions, c.rivalries, c.byCluster = map[Succession]bool{}, map[Rivalry]bool{}, map[string]*origin{}
	for _, o := range c.allOrigins() {
		for cluster := range o.clusters {
			c.byCluster[cluster] = o
		}
		for key := range o.keys {
			if strings.HasPrefix(key, byParent) {
				c.byCluster[key] = o
			}
		}
	}
	c.rivalOrigins = map[[2]*origin]bool{}
	for _, r := range c.Receipts {
		for _, rivalry := range r.Rivalries {
			witness, other := c.byCluster[rivalry.Witness], c.byCluster[rivalry.Other]
			c.rivalries[rivalry], c.rivalOrigins[[2]*origin{witness, other}], c.rivalOrigins[[2]*origin{other, witness}] = true, true, true
		}
		for _, chosen := range r.Choices {
			for _, earlier := range chosen.Continues {
				c.successions[Succession{chosen.Cluster, earlier}] = true
			}
		}
	}
}

// Successions returns all recorded successions, including canceled ones.
func (c *Catalog) Successions() []Succession { return slices.Collect(maps.Keys(c.successions)) }

// HasRivalry reports whether a receipt has the rivalry, in either direction.
func (c *Catalog) HasRivalry(r Rivalry) bool {
	return c.rivalries[r] || c.rivalries[Rivalry{r.Other, r.Witness}]
}

// AreRivals reports whether two clusters belong to installations with different names, or to ones that were alive
// together. Clusters that share a pool count as one, because the hosts of a lost cluster keep writing until `tarn recover`.
func (c *Catalog) AreRivals(a, b string) bool {
	first, second := c.byCluster[a], c.byCluster[b]
	if first == nil || second == nil {
		return c.HasRivalry(Rivalry{a, b})
	}
	haveOtherNames := first.name() != "" && second.name() != "" && first.name() != second.name()
	return first != second && (haveOtherNames || c.rivalOrigins[[2]*origin{first, second}])
}

// continued returns the clusters that a cluster succeeds, by any claim's records and by the given ones.
func (c *Catalog) continued(cluster string, known ...string) []string {
	list := slices.Clone(known)
	for s := range c.successions {
		if s.Cluster == cluster && cluster != "" {
			list = append(list, s.Earlier)
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(earlier string) bool { return c.AreRivals(cluster, earlier) })
}

// isContinued reports whether another origin succeeds this one.
func (c *Catalog) isContinued(o *origin) bool {
	for s := range c.successions {
		if o.clusters[s.Earlier] && !o.clusters[s.Cluster] && !c.AreRivals(s.Cluster, s.Earlier) {
			return true
		}
	}
	return false
}

// hasRival reports whether an origin was alive together with a cluster for which counts is true.
func (c *Catalog) hasRival(o *origin, counts func(cluster string) bool) bool {
	for r := range c.rivalries {
		if !c.AreRivals(r.Witness, r.Other) {
			continue
		}
		if c.byCluster[r.Witness] == o && counts(r.Other) {
			return true
		}
		if c.byCluster[r.Other] == o && counts(r.Witness) {
			return true
		}
	}
	return false
}

// IsOfInstallation reports whether a cluster has backups or records that may be of the installation with this name.
func (c *Catalog) IsOfInstallation(cluster, name string) bool {
	o := c.byCluster[cluster]
	return o != nil && (name == "" || len(o.names) == 0 || o.names[name])
}

// NewestSerials returns the serial of each cluster's newest backup.
func (c *Catalog) NewestSerials() map[string]int64 {
	serials := map[string]int64{}
	for _, s := range c.series {
		for _, e := range s {
			cluster := e.assignment().OwnCluster()
			if len(c.origins[e.UUID].clusters) == 0 && e.Parent != "" {
				cluster = byParent + e.Parent
			}
			if cluster != "" {
				serials[cluster] = max(serials[cluster], e.Serial)
			}
		}
	}
	return serials
}

// AskForName returns a warning if the reader's installation needs a name, or "".
func (c *Catalog) AskForName() string {
	hasOurName := func(cluster string) bool {
		o := c.byCluster[cluster]
		return o != nil && len(o.clusters) > 0 && (c.Installation == "" || o.names[c.Installation])
	}
	labels := map[string]bool{}
	for r := range c.rivalries {
		if c.AreRivals(r.Witness, r.Other) && hasOurName(r.Witness) && hasOurName(r.Other) {
			labels[c.byCluster[r.Witness].String()], labels[c.byCluster[r.Other].String()] = true, true
		}
	}
	if len(labels) == 0 {
		return ""
	}
	return fmt.Sprintf("several installations have written to the repository side by side (%s), so a rebuilt cluster could not tell which backups are its own: "+
		"set installation to a different name in the backup target of each", strings.Join(slices.Sorted(maps.Keys(labels)), ", "))
}

// Supersedes reports whether a user has accepted this repository in place of the one with an ID.
func (c *Catalog) Supersedes(id string) bool {
	for _, r := range c.Receipts {
		if slices.Contains(r.Supersedes, id) {
			return true
		}
	}
	return false
}
