package catalog

import (
	"cmp"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/transfer"
)

// Reader describes the machine that reads a catalog. It is zero for a machine without pools.
type Reader struct {
	HasPools bool
	// HasOwnVolumes is true if a volume was not made from a backup.
	HasOwnVolumes bool
	// Parents has the GUIDs of the pools' parent datasets, and Volumes the UUIDs of the volumes.
	Clusters, Parents, Volumes []string
	// Sources has the UUIDs of the volumes from whose backups those were restored.
	Sources []string
	// Since is the earliest time at which one of the volumes got its target, or zero.
	Since time.Time
}

// View tells a reader's backups from those of other installations.
type View struct {
	*Catalog
	all, own []*origin
	// isCaretaker is true for a machine that has neither pools nor a name, and so can maintain any installation.
	isCaretaker bool
	// isNew is true if the reader has no backups, and only restored volumes.
	isNew bool
	// isShared is true if clusters have written side by side, and no name tells them apart for this reader.
	isShared bool
	// since is a time at which the reader existed, or zero. An earlier cluster has no later backups.
	since time.Time
	// inherited has the origins of the reader's Sources.
	inherited map[*origin]bool
}

// View returns the view of a reader.
func (c *Catalog) View(r Reader) View {
	var keys []string
	for prefix, values := range map[string][]string{byCluster: r.Clusters, byParent: r.Parents, byVolume: r.Volumes} {
		for _, value := range values {
			keys = append(keys, prefix+value)
		}
	}
	v := View{Catalog: c, all: c.allOrigins(), since: r.Since, isCaretaker: !r.HasPools && c.Installation == ""}
	for _, o := range v.all {
		if o.names[c.Installation] && len(o.names) == 1 || slices.ContainsFunc(keys, func(key string) bool { return o.keys[key] }) {
			if v.own = append(v.own, o); v.since.IsZero() || o.first.Before(v.since) {
				v.since = o.first
			}
		}
	}
	unclear := slices.DeleteFunc(slices.Clone(v.all), func(o *origin) bool { return c.Installation != "" && len(o.names) > 0 })
	v.isShared = slices.ContainsFunc(unclear, func(o *origin) bool { return slices.ContainsFunc(unclear, o.rivals) })
	v.isNew = len(v.own) == 0 && !r.HasOwnVolumes
	v.inherited = map[*origin]bool{}
	for _, uuid := range r.Sources {
		v.inherited[c.origins[uuid]] = true
	}
	return v
}

// Standing returns the relation between a volume's backups and the reader.
func (v View) Standing(s Series) transfer.Standing {
	o, name := v.origins[s[0].UUID], s.installation()
	if name == "" && slices.Contains(v.own, o) {
		return transfer.Own
	}
	isConcurrent := o.isCluster() && !v.since.IsZero() && o.last.After(v.since)
	switch {
	case name != "" && name == v.Installation:
		return transfer.Own
	case v.Installation != "" && (name != "" || len(o.names) > 0 || isConcurrent):
		return transfer.Foreign
	case isConcurrent:
		return transfer.Concurrent
	case cmp.Or(name, o.name()) != "" && !(v.isCaretaker && v.hasOneInstallation()):
		return transfer.Doubtful
	case v.isShared:
		return transfer.Doubtful
	}
	return transfer.Earlier
}

// hasOneInstallation reports whether all origins can be one installation that was rebuilt.
func (v View) hasOneInstallation() bool {
	names := map[string]bool{}
	for _, o := range v.all {
		for name := range o.names {
			names[name] = true
		}
		if slices.ContainsFunc(v.all, func(other *origin) bool { return o.overlaps(other) && (o.name() == "" || o.name() != other.name()) }) {
			return false
		}
	}
	return len(names) <= 1
}

// MayRemove reports whether backups are the reader's, although nobody has named their installation. Those of an
// earlier cluster are if the reader has taken over its data. That looks like a trial until the cluster has missed a backup.
func (v View) MayRemove(s Series, now time.Time) bool {
	switch v.Standing(s) {
	case transfer.Own:
		return true
	case transfer.Earlier:
		o := v.origins[s[0].UUID]
		return v.inherited[o] && now.After(o.overdue) || v.isNew && v.hasOneInstallation()
	}
	return false
}

// IsCaretaker reports whether the reader has neither pools nor a name.
func (v View) IsCaretaker() bool { return v.isCaretaker }

// AllInstallations is the value of Selection.Installation that selects every installation.
const AllInstallations = "all"

// IsNamed reports whether a selection names the installation or the UUID of a volume.
func (v View) IsNamed(sel Selection, s Series) bool {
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
		case installation == AllInstallations, installation == "" && v.isCaretaker:
			return false
		case name == "":
			return installation != "" || !v.hasOneInstallation()
		default:
			return name != cmp.Or(installation, v.Installation)
		}
	})
}
