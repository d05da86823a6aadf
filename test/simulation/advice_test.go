package simulation

import (
	"regexp"
	"strings"
	"time"

	errkind "github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/replace"
)

var volumeToRemove = regexp.MustCompile(`removing its volume (\w+) from the trash`)

// replaceLargeClaim asks to replace a claim whose data fits into its pool only once, and follows the advice in the refusal.
func (s *site) replaceLargeClaim() {
	s.releasePromises(isTemporary)
	h, large := s.hosts[len(s.hosts)-1], &claim{name: s.newName("trial"), extraBytes: poolBytes}
	s.apply(large, "")
	s.connectedPod(large)
	s.must(h.Pool.Write(s.volumeOf(large).name(), s.freeBytes(h)*3/5))
	s.write(large)
	s.backUp(large)
	s.backUp(large) // a crash may have ended the first one
	wanted := large.data
	s.write(large)

	req := replace.Request{Scope: s.scopeOf("", s.target), From: large.uuid, Volumes: []string{large.id.String()}}
	_, err := replace.Service{Volumes: h.Service, Backups: h.backups}.Plan(s.ctx(), req, true, silent)
	s.note("the replacement refuses: %v", err)
	s.require(errkind.Kind(err) == errkind.Exhausted, failedCommand, "the plan for a second copy of %s gives %v", large.name, err)
	s.require(strings.Contains(err.Error(), "destroy what was written to shop/"+large.name), silentLoss, "%v", err)

	s.deleteClaim(large)
	if match := volumeToRemove.FindStringSubmatch(err.Error()); match != nil {
		s.removeFromTrash(h, match[1])
	}
	restored := s.restoreLast(large, "")
	s.require(restored.data == wanted, uselessRemedy, "%s has %q instead of %q", large.name, restored.data, wanted)

	s.bindByHand(large, restored.ID.String())
	s.deleteClaim(large)
	s.removeFromTrash(h, large.uuid)
}

func (s *site) removeFromTrash(h *host, uuid string) {
	s.releasePromises(func(p promised, _ time.Time) bool { return p.uuid == uuid })
	for _, e := range h.Trash().List(s.ctx()).Entries {
		if e.UUID == uuid {
			s.must(h.Trash().Discard(s.ctx(), e))
		}
	}
}
