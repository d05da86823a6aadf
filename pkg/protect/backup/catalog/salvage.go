package catalog

import (
	"maps"
	"slices"
)

// Salvageable returns the view in which a backup counts as damaged only if nothing is left of its data.
func (v View) Salvageable() View { return newCatalog(v.Contents, true).View(v.reader) }

// IsLastCopy reports whether a damaged backup may have data that no other backup has: a part of it is left, and the
// volume has no later sound backup.
func (c *Catalog) IsLastCopy(s Series, e Entry) bool {
	if !e.Damaged || c.Data[e.Data] == nil {
		return false
	}
	i := slices.IndexFunc(s, func(other Entry) bool { return other.ID() == e.ID() })
	return len(s[i+1:].Sound()) == 0
}

// KeepsDamage reports whether a backup that has lost a part of its data remains after the removal of some IDs.
func (c *Catalog) KeepsDamage(removed []string) bool {
	for _, s := range c.series {
		if slices.ContainsFunc(s, func(e Entry) bool { return e.Damaged && c.Data[e.Data] != nil && !slices.Contains(removed, e.ID()) }) {
			return true
		}
	}
	return false
}

// NeedsPieces reports whether any backup has files or an image, whose salvage needs Verification.Pieces.
func (c *Catalog) NeedsPieces() bool {
	for _, s := range c.series {
		if slices.ContainsFunc(s, func(e Entry) bool { return !e.HasSegments() }) {
			return true
		}
	}
	return false
}

// AddPieces extends the field Pieces. It changes neither map, because receipts are shared.
func (v *Verification) AddPieces(pieces map[string]int64) {
	if len(pieces) > 0 {
		all := maps.Clone(pieces)
		maps.Copy(all, v.Pieces)
		v.Pieces = all
	}
}
