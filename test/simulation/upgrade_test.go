package simulation

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// upgrade makes the site's past that of version 0.5.0, which has stored all the same fields except for the choices.
func (s *site) upgrade() {
	s.hasUpgraded = true
	for _, d := range s.datasets() {
		s.must(d.host.Pool.Inherit(s.ctx(), d.name(), volume.PropChoice))
	}
	s.backups() // it decodes the receipts
	for _, target := range targets {
		r := s.repositories[target]
		for _, id := range r.Tagged(catalog.ReceiptTag) {
			if slices.ContainsFunc(s.receipts[target+id].Choices, func(c catalog.Chosen) bool { return c.Host == s.name }) {
				delete(r.Stored, id)
			}
		}
	}
	for _, c := range s.claims {
		if hasHistory := c.choices > 1; hasHistory {
			c.hasUnrelatedVolumes, c.lacksRecord, c.isRecordable = true, true, false
		}
	}
	s.lacksSuccession = s.lacksSuccession || s.clusters > 1 // only a volume that is still in a pool can record it now
	for _, h := range s.hosts {
		h.restart()
	}
}

// canUpgrade excludes the places from which upgrade cannot remove a choice: a standby, a request, another site's records,
// and the notes about destroyed volumes.
func canUpgrade(s *site, _ *claim) bool {
	return !s.hasUpgraded && !s.hasExchanged && s.standby == nil && s.lateRequest == nil && !s.hasRival() && !slices.ContainsFunc(s.hosts, (*host).hasNotes)
}

func (h *host) hasNotes() bool {
	incoming, err := h.Pool.Lookup(h.T.Context(), h.servedPool().Dataset(record.IncomingDir))
	return err == nil && len(record.ReadNotes(incoming, record.Evicted))+len(record.ReadNotes(incoming, record.Expired)) > 0
}
