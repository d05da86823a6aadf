package catalog

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/reassign"
)

// Reader describes the machine that reads a catalog. It is zero for a machine without pools.
type Reader struct {
	HasPools bool
	// Parents has the GUIDs of the pools' parent datasets, and Volumes the UUIDs of the volumes.
	Clusters, Parents, Volumes []string
}

func (r Reader) hasCluster() bool {
	return slices.ContainsFunc(r.Clusters, func(id string) bool { return id != "" })
}

// View distinguishes a reader's backups from those of other installations.
type View struct {
	*Catalog
	reader Reader
	// own has the origins with the reader's cluster, pools or volumes.
	all, own []*origin
	// clusters has the IDs of the reader's clusters, and earlier those of the clusters that they succeed.
	clusters, earlier map[string]bool
}

// View returns the view of a reader.
func (c *Catalog) View(r Reader) View {
	var keys []string
	for prefix, values := range map[string][]string{byCluster: r.Clusters, byParent: r.Parents, byVolume: r.Volumes} {
		for _, value := range values {
			keys = append(keys, prefix+value)
		}
	}
	v := View{Catalog: c, reader: r, all: c.allOrigins(), clusters: setOf(r.Clusters), earlier: map[string]bool{}}
	for _, o := range v.all {
		if slices.ContainsFunc(keys, func(key string) bool { return o.keys[key] }) {
			v.own = append(v.own, o)
			maps.Copy(v.clusters, o.clusters)
		}
	}
	for cluster := range v.clusters {
		maps.Copy(v.earlier, setOf(c.continued(cluster)))
	}
	return v
}

// Standing returns the relation between a volume's backups and the reader. Only a name makes backups foreign.
func (v View) Standing(s Series) reassign.Standing {
	o := v.origins[s[0].UUID]
	name := cmp.Or(s.installation(), o.name())
	isOurName := name != "" && name == v.Installation
	isOwn := slices.Contains(v.own, o)
	hasNoOtherName := s.installation() == "" || isOurName
	switch {
	case isOwn && hasNoOtherName:
		return reassign.Own
	case isOurName && v.reliesOnName(o):
		return reassign.Own
	case v.IsForeign(s):
		return reassign.Foreign
	case isOwn:
		return reassign.Doubtful
	case v.continues(o):
		return reassign.Earlier
	case v.hasRival(o, func(cluster string) bool { return v.clusters[cluster] || v.earlier[cluster] }):
		return reassign.Concurrent
	case v.isShared(isOurName):
		return reassign.Doubtful
	}
	return reassign.Earlier
}

// IsForeign reports whether backups have another name than the reader's installation.
func (c *Catalog) IsForeign(s Series) bool {
	name := cmp.Or(s.installation(), c.origins[s[0].UUID].name())
	return c.Installation != "" && name != "" && name != c.Installation
}

// continues reports whether the reader's cluster succeeds one of an origin's.
func (v View) continues(o *origin) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(o.clusters)), func(cluster string) bool { return v.earlier[cluster] })
}

// reliesOnName reports whether only the name can connect an origin with the reader, because neither has a cluster.
func (v View) reliesOnName(o *origin) bool {
	neitherHasCluster := !v.reader.hasCluster() && len(o.clusters) == 0
	return !v.reader.HasPools || neitherHasCluster
}

// isShared reports whether the repository has more than one other installation that the reader could be the rebuild of.
// The reader's own name proves that an origin is meant, unless two clusters have used that name side by side.
func (v View) isShared(hasOurName bool) bool {
	if hasOurName {
		return v.AskForName() != ""
	}
	names, lines := map[string]bool{}, 0
	for _, o := range v.all {
		maps.Copy(names, o.names)
		// A host with neither a cluster nor a name may belong to any installation.
		if !slices.Contains(v.own, o) && !v.isContinued(o) && !o.isAnonymous() {
			lines++
		}
	}
	if v.IsCaretaker() {
		return lines > 1
	}
	delete(names, v.Installation)
	return lines > 1 || len(names) > 0
}

// MayRemove reports whether the reader may remove backups although the user has not named their installation. It may
// remove its own, and those of a cluster that it succeeds under the same name. Without a name, a succession is not
// enough, because the other cluster may be alive, and has not canceled it yet. A caretaker has no backups of its own, so
// it means the repository's only installation.
func (v View) MayRemove(s Series) bool {
	switch v.Standing(s) {
	case reassign.Own:
		return true
	case reassign.Earlier:
		o := v.origins[s[0].UUID]
		isInherited := v.continues(o) && o.names[v.Installation]
		return isInherited || v.IsCaretaker()
	}
	return false
}

// IsCaretaker reports whether the reader has neither pools nor a name, and so can maintain any installation.
func (v View) IsCaretaker() bool { return !v.reader.HasPools && v.Installation == "" }

// AllInstallations is the value of Selection.Installation that selects every installation.
const AllInstallations = "all"

// IsNamed reports whether a selection names the installation or the UUID of a volume.
func (v View) IsNamed(sel Selection, s Series) bool {
	if sel.IsConfined {
		return false
	}
	if slices.Contains(sel.Names, s[0].UUID) || sel.Installation == AllInstallations {
		return true
	}
	return sel.Installation != "" && v.belongsTo(s, sel.Installation)
}

func (c *Catalog) belongsTo(s Series, installation string) bool {
	if c.InstallationOf(s) == installation {
		return true
	}
	isUnnamed := s.installation() == ""
	return isUnnamed && c.origins[s[0].UUID].clusters[installation]
}

func (v View) isForeignData(tags []string) bool {
	name := tagValue(tags, installationTag)
	return v.Installation != "" && name != "" && name != v.Installation
}

// Abandoned restricts Catalog.Abandoned to an installation, or for "" to the reader's. Data without a name can be
// anybody's.
func (v View) Abandoned(installation string, now time.Time) []string {
	return slices.DeleteFunc(v.Catalog.Abandoned(now), func(id string) bool {
		switch name := tagValue(v.Data[id], installationTag); {
		case installation == AllInstallations, installation == "" && v.IsCaretaker():
			return false
		case name == "":
			isStranger := func(o *origin) bool { return !slices.Contains(v.own, o) && !v.continues(o) }
			return installation != "" || slices.ContainsFunc(v.all, isStranger)
		default:
			return name != cmp.Or(installation, v.Installation)
		}
	})
}
