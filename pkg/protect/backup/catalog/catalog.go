// Package catalog defines the receipts, and derives from them which backups exist, which of them a command
// means, and what retention removes. It does no I/O.
//
// restic also saves snapshots that lack files, so data counts as a [Backup] only once a [Receipt] names it.
package catalog

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Contents holds Tarn's snapshots in one repository, by their IDs.
type Contents struct {
	// Installation is the name of the reader's installation, or empty.
	Installation string
	// Data has the tags of each snapshot with files or an image.
	Data       map[string][]string
	Receipts   map[string]Receipt
	Unreadable map[string]error
}

// Catalog is an index of the Contents. It never changes.
type Catalog struct {
	Contents
	// Verification combines those that no other replaces. Its field Replaces has the value for the next one.
	Verification Verification
	// series and origins are indexed by UUID. A series can have the backups of several installations.
	series  map[string]Series
	origins map[string]*origin
	// removing has the IDs of the data whose removal a receipt has announced, so that its absence is not damage.
	// replaced has the IDs of the receipts whose verification a later one has superseded.
	removing, replaced map[string]bool
	// choices has the records of each volume by UUID, oldest first. backedUp has the time of each claim's oldest backup.
	choices  map[string][]Chosen
	backedUp map[string]time.Time
	// successors has, for the UUID of each replaced volume, the volume whose schedule applies to its backups.
	successors map[string]string
	// These four describe the clusters.
	successions  map[Succession]bool
	rivalries    map[Rivalry]bool
	byCluster    map[string]*origin
	rivalOrigins map[[2]*origin]bool
}

// Entry is a backup with its condition.
type Entry struct {
	Backup
	Damaged bool `json:"damaged"`
	// Suspect is true if the backup relies on changed ranges, and a later audit has found a Mismatch.
	Suspect bool `json:"suspect,omitempty"`
}

// New indexes the contents. A backup whose data is gone counts as damaged, unless it is being removed.
func New(contents Contents) *Catalog { return newCatalog(contents, false) }

func newCatalog(contents Contents, acceptsLoss bool) *Catalog {
	c := &Catalog{Contents: contents, series: map[string]Series{}, origins: findOrigins(contents.Receipts), removing: map[string]bool{}, replaced: map[string]bool{}}
	receipts := slices.Sorted(maps.Keys(c.Receipts))
	for _, r := range c.Receipts {
		maps.Copy(c.removing, setOf(r.Removing))
		if r.Verification != nil {
			maps.Copy(c.replaced, setOf(r.Verification.Replaces))
		}
	}
	for _, id := range receipts {
		if v := c.Receipts[id].Verification; v != nil {
			c.addVerification(id, *v)
		}
	}
	seen, damaged := map[string]bool{}, setOf(c.Verification.Damaged)
	for _, id := range receipts {
		for _, b := range c.Receipts[id].Backups {
			if !seen[b.ID()] && !c.isHalfRemoved(b) { // an interrupted removal leaves a backup in two receipts
				if tags := c.Data[b.Data]; tags != nil {
					b.Segments = segmentsOf(tags)
				}
				countsAsCorrupt := damaged[b.Data] && !acceptsLoss
				isGone := c.Data[b.Data] == nil
				seen[b.ID()] = true
				c.series[b.UUID] = append(c.series[b.UUID], Entry{Backup: b, Damaged: countsAsCorrupt || isGone})
			}
		}
	}
	for _, s := range c.series {
		slices.SortStableFunc(s, func(a, b Entry) int {
			return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Serial, b.Serial))
		})
		s.markSuspects()
	}
	c.indexChoices(receipts)
	c.indexClusters()
	c.indexSuccessors()
	return c
}

func (c *Catalog) addVerification(id string, v Verification) {
	all := &c.Verification
	all.Replaces = append(all.Replaces, id)
	if c.replaced[id] {
		return
	}
	if v.Serial > all.Serial {
		all.Serial, all.Time = v.Serial, v.Time
	}
	all.Unrepaired, all.Damaged = cmp.Or(all.Unrepaired, v.Unrepaired), append(all.Damaged, v.Damaged...)
	all.AddPieces(v.Pieces)
	all.mergeReads(v)
}

// isHalfRemoved reports whether a backup's data was removed on purpose while its receipt remains. Usually a receipt
// has announced that, but version 0.4.0 removes the data of an incomplete backup without an announcement.
func (c *Catalog) isHalfRemoved(b Backup) bool {
	return (c.removing[b.Data] || !b.IsComplete()) && c.Data[b.Data] == nil
}

// Of returns the backups of the volume with a UUID. It omits those that have the name of another installation.
func (c *Catalog) Of(uuid string) Series {
	for _, s := range c.series[uuid].byInstallation() {
		if c.Installation != "" && s.installation() == c.Installation {
			return s
		}
	}
	return slices.DeleteFunc(slices.Clone(c.series[uuid]), func(e Entry) bool { return e.Installation != "" })
}

// HasBackups reports whether any installation has a backup of the volume with a UUID.
func (c *Catalog) HasBackups(uuid string) bool { return len(c.series[uuid]) > 0 }

// All returns the backups of all volumes and installations, sorted by claim.
func (c *Catalog) All() (list []Series) {
	for _, s := range c.series {
		list = append(list, s.byInstallation()...)
	}
	slices.SortFunc(list, func(a, b Series) int {
		return cmp.Or(cmp.Compare(a.Newest().Label(), b.Newest().Label()), a[0].Time.Compare(b[0].Time), cmp.Compare(a[0].UUID, b[0].UUID), cmp.Compare(a.installation(), b.installation()))
	})
	return list
}

// Damage describes what is known to be wrong with the repository, or returns "".
func (c *Catalog) Damage() string {
	if text := c.Verification.Unrepaired; text != "" {
		return "the repository is damaged (" + text + "): run `tarn backup verify` on a machine that may delete from it"
	}
	if len(c.damagedSnapshots()) > 0 {
		return "backups have lost data: after the next backups, run `tarn backup verify`, and then `tarn backup forget --damaged`; " +
			"if a volume is lost too, run `tarn backup restore --salvage`"
	}
	if err := c.CheckComplete(); err != nil {
		return err.Error()
	}
	for _, s := range c.All() {
		if c.lacksData(s) {
			return "the restic snapshot of a backup of " + s.Newest().Label() + " is gone: stop other programs from changing the repository, and run `tarn backup forget --damaged`"
		}
	}
	return ""
}

// CheckComplete returns an error if a receipt is unreadable.
func (c *Catalog) CheckComplete() error {
	if ids := slices.Sorted(maps.Keys(c.Unreadable)); len(ids) > 0 {
		return fmt.Errorf("cannot read receipt %.8s, so backups may be missing (%v): run `tarn backup verify`", ids[0], c.Unreadable[ids[0]])
	}
	return nil
}

func (c *Catalog) lacksData(s Series) bool {
	return slices.ContainsFunc(s, func(e Entry) bool { return c.Data[e.Data] == nil })
}

// damagedSnapshots omits the snapshots of other programs, and those that have been forgotten since.
func (c *Catalog) damagedSnapshots() []string {
	return slices.DeleteFunc(slices.Clone(c.Verification.Damaged), func(id string) bool {
		_, isReceipt := c.Receipts[id]
		return !isReceipt && c.Data[id] == nil && c.Unreadable[id] == nil
	})
}

// NextSerial returns a serial above the previous one. It follows the clock where it can, so that it also
// exceeds the serials in an unreadable receipt.
func NextSerial(previous int64, now time.Time) int64 { return max(previous+1, now.UnixMilli()) }

func setOf(list []string) map[string]bool {
	set := map[string]bool{}
	for _, s := range list {
		set[s] = true
	}
	return set
}
