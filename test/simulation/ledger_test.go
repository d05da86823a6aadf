package simulation

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// The classes promise a claim's last keptBackups backups. The last one of replaced or discarded data stays for keptDays.
const keptBackups, keptDays = 2, 3

// ledger remembers the volumes, snapshots and backups, so that audit notices when one of them ends.
type ledger struct {
	// states lists the data that each volume has had, by UUID.
	states map[string][]string
	// older has the restic snapshots from which each volume can have been made, by its UUID.
	older map[string]map[string]bool
	// promises has the time until which each volume or snapshot must last.
	promises map[promised]time.Time
	// exchanged has the time at which an exchange has last replaced each volume, and discarded that of its discard.
	exchanged, discarded map[string]time.Time
	// listed has the backups of the last audit, and receipts caches their decoding.
	listed   []stored
	receipts map[string]catalog.Receipt
	// isForgetting is true while a user removes backups.
	isForgetting bool
}

// promised is a volume, or its snapshot with a short name.
type promised struct{ site, uuid, snapshot string }

func newLedger() *ledger {
	return &ledger{
		states: map[string][]string{}, older: map[string]map[string]bool{}, promises: map[promised]time.Time{},
		exchanged: map[string]time.Time{}, discarded: map[string]time.Time{}, receipts: map[string]catalog.Receipt{},
	}
}

// stored is a backup with its content.
type stored struct {
	catalog.Backup
	target, data string
}

// backups reads all repositories without a daemon. The newest backup is first.
func (w *world) backups() (list []stored) {
	for _, target := range targets {
		r := w.repositories[target]
		for _, id := range r.Tagged(catalog.ReceiptTag) {
			if _, isKnown := w.receipts[target+id]; !isKnown {
				receipt, err := catalog.Decode([]byte(r.Stored[id].Content))
				rig.Must(w.t, err)
				w.receipts[target+id] = receipt
			}
			for _, b := range w.receipts[target+id].Backups {
				if data, exists := r.Get(b.Data); exists {
					list = append(list, stored{b, target, data.Content})
				}
			}
		}
	}
	slices.SortStableFunc(list, func(a, b stored) int { return cmp.Or(cmp.Compare(b.Serial, a.Serial), cmp.Compare(a.UUID, b.UUID)) })
	return slices.CompactFunc(list, stored.is) // an interrupted removal leaves a backup in two receipts
}

func (b stored) is(other stored) bool { return b.UUID == other.UUID && b.Serial == other.Serial }

// audit checks what a site has destroyed, stored or exported since the last audit.
func (w *world) audit(actor *site) {
	w.auditPools(actor)
	w.auditBackups(actor)
	actor.retryLostWrites()
}

// forever is the promise for a volume that nobody has deleted.
var forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

func (w *world) auditPools(s *site) {
	all := s.datasets()
	for p, until := range w.promises {
		d, exists := all[p.uuid]
		exists = exists && (p.snapshot == "" || slices.Contains(d.host.snapshotsOf(d.name()), p.snapshot))
		if p.site == s.name && !exists {
			delete(w.promises, p)
			w.require(!time.Now().Before(until), earlyEnd, "%v is gone before %s", p, until.Format(time.DateTime))
		}
	}
	for uuid, d := range all {
		if w.older[uuid] == nil {
			w.older[uuid] = map[string]bool{}
			for _, b := range w.listed {
				w.older[uuid][b.Data] = true
			}
		}
		if !slices.Contains(w.states[uuid], d.data) {
			w.states[uuid] = append(w.states[uuid], d.data)
		}
		if !d.isInTrash {
			w.promises[promised{s.name, uuid, ""}] = forever
		}
	}
}

// promise notes that a volume or its snapshot must last for keepDeleted from now.
func (s *site) promise(uuid, snapshot string) {
	s.promises[promised{s.name, uuid, snapshot}] = time.Now().Add(keepDeleted - time.Hour)
}

// releasePromises lets the matching volumes and snapshots of a site end.
func (s *site) releasePromises(matches func(promised, time.Time) bool) {
	maps.DeleteFunc(s.promises, func(p promised, until time.Time) bool { return p.site == s.name && matches(p, until) })
}

func isTemporary(_ promised, until time.Time) bool { return !until.Equal(forever) }

func (w *world) auditBackups(actor *site) {
	before, after := w.listed, w.backups()
	w.listed = after
	for _, b := range after {
		if !slices.ContainsFunc(before, b.is) {
			w.require(slices.Contains(w.states[b.UUID], b.data), falseBackup, "a backup of %s has %q instead of one of %q", b.Label(), b.data, w.states[b.UUID])
		}
	}
	for _, b := range before {
		if slices.ContainsFunc(after, b.is) {
			continue
		}
		w.require(b.Host == actor.name, foreignRemoval, "%s has removed a backup of %s", actor.name, b.Host)
		w.require(w.isForgetting || !actor.dependsOn(b, after), earlyEnd, "retention has removed the only backup with the data of %s", b.Label())
		if at, wasDiscarded := w.discarded[b.UUID]; wasDiscarded && time.Since(at) >= keptDays*24*time.Hour {
			continue
		}
		exchangedAt, wasExchanged := w.exchanged[b.UUID]
		newer := slices.DeleteFunc(slices.Clone(after), func(next stored) bool {
			isOfSeries := next.UUID == b.UUID || wasExchanged && next.Owner.HasClaimOf(b.Owner)
			return !isOfSeries || next.Serial < b.Serial
		})
		wasLast := !slices.ContainsFunc(after, func(next stored) bool { return next.UUID == b.UUID })
		mayEnd := wasExchanged && time.Since(exchangedAt) >= keptDays*24*time.Hour
		w.require(w.isForgetting || !wasLast || mayEnd, earlyEnd, "retention has removed the last backup of a volume of %s", b.Label())
		w.require(w.isForgetting || len(newer) >= keptBackups, earlyEnd, "retention has left only %d newer backups of %s", len(newer), b.Label())
	}
}

// dependsOn reports whether a claim's volume has no backup of its own, and has started with data that only b has had.
func (s *site) dependsOn(b stored, remaining []stored) bool {
	c := s.claims[b.Owner.Claim]
	if c == nil || !c.isRecordable || c.uuid == b.UUID || b.data == "" || s.states[c.uuid][0] != b.data || !s.older[c.uuid][b.Data] {
		return false
	}
	return !slices.ContainsFunc(remaining, func(other stored) bool { return other.UUID == c.uuid || other.data == b.data })
}
