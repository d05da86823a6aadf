package backup

import (
	"context"
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup/identity"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// ids stands in for the files and the command from which a daemon gets the IDs of its repository.
type ids struct {
	actual, restored, remembered string
	reads                        int
}

func newHostWithIDs(t *testing.T, x *ids) *host {
	h := newHost(t)
	h.identities = map[string]identity.Source{"offsite": {
		Actual:   func(context.Context) (string, error) { x.reads++; return x.actual, nil },
		Restored: func() (string, error) { return x.restored, nil },
		Remember: func(id, _ string) error { x.remembered = id; return nil },
	}}
	h.connect()
	return h
}

func TestAnotherRepositoryMakesClaimsWaitUntilItIsAccepted(t *testing.T) {
	x := &ids{actual: "mistyped", restored: "original"}
	h := newHostWithIDs(t, x)
	wantText(t, "the daemon's check", h.backups.identify(t.Context(), h.backups.targets[0]).Error(), "mistyped instead of original")
	wantText(t, "the problem", h.backups.Status()[0].Change, "--accept")
	h.cluster("new").WantPending(claim("pvc-1", nfs), "not the one in the restored keys")
	h.answer(h.backups.Init(t.Context(), InitRequest{}, silent)).fails("--accept")
	h.restore(RestoreRequest{}).fails("not the one in the restored keys")
	h.list().warns("not the one in the restored keys")
	wantEqual(t, "the ID for the saved keys", x.remembered, "")

	h.answer(h.backups.Init(t.Context(), InitRequest{Accept: true}, silent)).ok()
	wantEqual(t, "the problem", h.backups.Status()[0].Change, "")
	wantEqual(t, "the ID for the saved keys", x.remembered, "mistyped")
	h.restart()
	h.cluster("new").Bind(claim("pvc-1", nfs), "")
	h.run().ok()
	h.forget(h.backups, ForgetRequest{Scope: named("shop/data")}).ok()
	h.restart()
	rig.Must(t, h.backups.identify(t.Context(), h.backups.targets[0]))

	x.restored = "a third"
	_, err := h.backups.Catalog(t.Context(), "offsite")
	wantText(t, "a search after the restore of other keys", fmt.Sprint(err), "not the one in the restored keys")
}

func TestInitCreatesNoRepositoryInPlaceOfTheRestoredOne(t *testing.T) {
	h := newHostWithIDs(t, &ids{restored: "original"})
	h.repo.Fail("list", restic.ErrNoRepository)
	h.answer(h.backups.Init(t.Context(), InitRequest{}, silent)).fails("the restored keys name the repository original")
	h.wantCalls("init", 0)
}

func TestTheIDIsReadOnlyOnce(t *testing.T) {
	for _, restored := range []string{"", "original"} {
		x := &ids{actual: "original", restored: restored}
		h := newHostWithIDs(t, x)
		h.list().ok()
		for range 2 {
			rig.Must(t, h.backups.identify(t.Context(), h.backups.targets[0]))
			h.cluster("new").Bind(claim("pvc-1", nfs), "")
		}
		wantEqual(t, "the reads", x.reads, 1)
		wantEqual(t, "the ID for the saved keys", x.remembered, "original")
	}
}
