package backup

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

func (h *host) review(s *Service) answer {
	return h.answer(s.Review(h.T.Context(), Scope{Target: "offsite"}, nil)).ok()
}

func TestReviewNamesAnUnusedTarget(t *testing.T) {
	h := newHost(t)
	cfg := h.backups.cfg
	cfg.Targets = append(cfg.Targets, &target.Target{Name: "removed"})
	both := New(cfg)
	h.review(both).warns("") // a new installation creates its repository before its first claim
	h.create("other", nfs, "backup", "removed")
	h.review(both).warns("`backup: offsite`")
	h.review(h.machine()).warns("")

	h.create("data", nfs)
	h.review(both).warns("")
	h.run("data").ok()
	h.DeleteAll("data")
	h.review(both).warns("") // the host has moved on to another target
	h.review(h.backups).warns("no volume")
}

func TestReviewNamesAnUnreadableRepository(t *testing.T) {
	h := newHost(t)
	h.repo.Fail("list", errors.New("access denied"))
	h.review(h.backups).warns("access denied")
}
