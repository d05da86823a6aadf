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
	HasPools, HasVolumes bool
	// Parents has the GUIDs of the pools' parent datasets, and Volumes the UUIDs of the volumes.
	Clusters, Parents, Volumes []string
	// Sources has the UUIDs of the volumes from whose backups those were restored.
	Sources []string
	// Since is the earliest time at which one of the volumes got its target, or zero.
	Since time.Time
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
	// since is a time at which the reader existed, or zero. An earlier cluster has no later backups.
	since time.Time
}

// View returns the view of a reader.
func (c *Catalog) View(r Reader) View {
	var keys []string
	for prefix, values := range map[string][]string{byCluster: r.Clusters, byParent: r.Parents, byVolume: r.Volumes} {
		for _, value := range values {
			keys = append(keys, prefix+value)
		}
	}
	v := View{Catalog: c, reader: r, all: c.allOrigins(), since: r.Since}
	for _, o := range v.all {
		if slices.ContainsFunc(keys, func(key string) bool { return o.keys[key] }) {
			if v.own = append(v.own, o); v.since.IsZero() || o.first.Before(v.since) {
				v.since = o.first
			}
		}
	}
	return v
}

// Standing returns the relation between a volume's backups and the reader. Only a name makes backups foreign.
func (v View) Standing(s Series) reassign.Standing {
	o := v.origins[s[0].UUID]
	name := cmp.Or(s.installation(), o.name())
	isOurName := name != "" && name == v.Installation
	switch isOwn := slices.Contains(v.own, o); {
	case isOwn && (s.installation() == "" || isOurName), isOurName && v.reliesOnName(o):
		return reassign.Own
	case v.Installation != "" && name != "" && !isOurName:
		return reassign.Foreign
	case isOwn:
		return reassign.Doubtful
	case v.isConcurrent(o):
		return reassign.Concurrent
	case v.isShared(isOurName):
		return reassign.Doubtful
	}
	return reassign.Earlier
}

// isConcurrent reports whether another origin has written since the reader began.
func (v View) isConcurrent(o *origin) bool {
	return !slices.Contains(v.own, o) && !v.since.IsZero() && o.last.After(v.since)
}

// reliesOnName reports whether only the name can connect an origin with the reader, because neither has a cluster.
func (v View) reliesOnName(o *origin) bool {
	return !v.reader.HasPools || !v.reader.hasCluster() && len(o.clusters) == 0
}

// isShared reports whether an origin that has stopped may be another installation's.
func (v View) isShared(hasOurName bool) bool {
	list := slices.DeleteFunc(slices.Clone(v.all), func(o *origin) bool { return hasOurName && !o.names[v.Installation] })
	names := map[string]bool{}
	for _, o := range list {
		if maps.Copy(names, o.names); slices.ContainsFunc(list, o.rivals) || len(o.clusters) > 0 && v.isConcurrent(o) {
			return true
		}
	}
	if v.IsCaretaker() {
		return len(names) > 1
	}
	delete(names, v.Installation)
	return !hasOurName && len(names) > 0
}

// MayRemove reports whether the reader may remove backups although the user has not named their installation. It may
// always remove its own. A cluster that seems to be its predecessor may still be alive, for example if the reader only
// tries out a restore, so that cluster must first have missed a backup. A machine without volumes or backups has no
// such evidence, and trusts its user unless installations have written side by side.
func (v View) MayRemove(s Series, now time.Time) bool {
	switch o := v.origins[s[0].UUID]; v.Standing(s) {
	case reassign.Own:
		return true
	case reassign.Earlier:
		isInherited := o.names[v.Installation] || slices.ContainsFunc(v.reader.Sources, func(uuid string) bool { return v.origins[uuid] == o })
		return isInherited && now.After(o.overdue) || len(v.own) == 0 && !v.reader.HasVolumes && !slices.ContainsFunc(v.all, o.overlaps)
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
	return slices.Contains(sel.Names, s[0].UUID) || sel.Installation == AllInstallations || sel.Installation != "" && v.belongsTo(s, sel.Installation)
}

func (c *Catalog) belongsTo(s Series, installation string) bool {
	return c.InstallationOf(s) == installation || s.installation() == "" && c.origins[s[0].UUID].clusters[installation]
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
			return installation != "" || v.isShared(false) || slices.ContainsFunc(v.all, func(o *origin) bool { return slices.ContainsFunc(v.all, o.overlaps) })
		default:
			return name != cmp.Or(installation, v.Installation)
		}
	})
}
