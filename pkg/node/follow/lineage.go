package follow

import (
	"cmp"
	"slices"

	"github.com/tarn-csi/tarn/pkg/directory"
)

// This file lets a pin pass to a copy of its pool. A migration names a copy that has every write, so
// mounted volumes continue. A promotion activates an older copy, so mounted volumes must fail.

// withoutSuperseded returns the answers, with each pool of an earlier generation reported as exported.
func (t *Table) withoutSuperseded(answers []directory.Answer) []directory.Answer {
	known := map[string][]directory.Lineage{}
	for pool, p := range t.pins {
		known[pool] = append(known[pool], p.lineage())
	}
	for _, a := range answers {
		for _, r := range a.Reports {
			known[r.Pool] = append(known[r.Pool], r.Lineage)
		}
	}
	answers = slices.Clone(answers)
	for i, a := range answers {
		answers[i].Reports = slices.Clone(a.Reports)
		for j, r := range a.Reports {
			if slices.ContainsFunc(known[r.Pool], func(l directory.Lineage) bool { return l.Supersedes(r) }) {
				answers[i].Reports[j] = directory.Report{Key: r.Key, State: directory.Exported, Host: r.Host, Addresses: r.Addresses}
			}
		}
	}
	return answers
}

func (p pin) lineage() directory.Lineage {
	if p.Lineage == nil {
		return directory.Lineage{}
	}
	return *p.Lineage
}

// advance returns the pin after the promotions and migrations that the reports show.
func (p pin) advance(reports []hostReport) pin {
	reports = slices.DeleteFunc(slices.Clone(reports), func(r hostReport) bool { return r.GUID == "" })
	slices.SortStableFunc(reports, func(a, b hostReport) int { return cmp.Compare(a.Term, b.Term) })
	if i := slices.IndexFunc(reports, func(r hostReport) bool { return r.GUID == p.GUID }); p.Lineage == nil && i >= 0 {
		p.Lineage = &directory.Lineage{Generation: reports[i].Generation, GUIDs: reports[i].GUIDs}
	}
	for _, r := range reports {
		isPromoted := r.Supersedes(directory.Report{GUID: p.GUID, Lineage: p.lineage()})
		if isPromoted {
			p = pin{GUID: r.GUID, Addresses: hostsOf(r.Addresses), Server: r.server, Lineage: &r.Lineage, MinGeneration: r.Generation}
		}
		if r.GUID == p.GUID && r.Successor != "" && (isPromoted || r.Term > p.lineage().Term) {
			p = pin{GUID: r.Successor, Lineage: &r.Lineage, MinGeneration: p.MinGeneration}
		}
	}
	return p
}

// catchUp returns the pin of the latest served copy that descends from the pinned pool. It is for a node
// without volumes, which can miss a migration: the host that named the successor may be gone.
func (p pin) catchUp(reports []hostReport) pin {
	for _, r := range reports {
		if known := p.lineage(); r.State.Healthy() && r.Generation == known.Generation && r.Term > known.Term && slices.Contains(r.GUIDs, p.GUID) {
			p = pin{GUID: r.GUID, Addresses: hostsOf(r.Addresses), Server: r.server, Lineage: &r.Lineage, MinGeneration: p.MinGeneration}
		}
	}
	return p
}

// leave holds the I/O of a pool until the node has located the copy that is now pinned.
func (t *Table) leave(pool string) {
	for key, e := range t.entries {
		if key.Pool == pool {
			e.Location = directory.Location{Status: directory.Nowhere}
			t.entries[key] = e
		}
	}
	t.takeSnapshot()
}

// Generations returns the generation of a pool, and the oldest generation whose stages are usable.
func (t *Table) Generations(pool string) (current, oldest uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pins[pool].lineage().Generation, t.pins[pool].MinGeneration
}
