package backup

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// wantFullRead backs up the volume a, and checks whether all of it was read.
func (h *host) wantFullRead(want bool) Row {
	h.T.Helper()
	h.repo.Parents = nil
	b := h.run("a").ok().Backups[0]
	hadParent := len(h.repo.Parents) > 0 && h.repo.Parents[0].ID != ""
	wantEqual(h.T, "all was read", !b.Unchanged && !hadParent, want)
	wantEqual(h.T, "the backup records a full read", b.FullRead.Equal(b.Time), want)
	return b
}

func TestEachTargetChecksTheDescent(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		h.create("a", protocol)
		h.wantFullRead(true)
		for _, doubt := range []func(){
			func() { h.zfs.Received.Last = map[string]int64{"/csi/a": 1 << 60} },
			func() { h.zfs.HistoryErr = errors.New("damaged") },
			func() { h.zfs.Received.Since = 1 << 60 },
		} {
			doubt()
			h.wantFullRead(true)
			h.zfs.Received, h.zfs.HistoryErr = zfs.Receives{}, nil
			h.wantFullRead(false)
		}
	})
}

func TestChangedFilesAndImagesNeedNoHistory(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		h.useSegments(protocol == nfs)
		h.create("a", protocol)
		h.wantFullRead(true)
		h.write("a", "a2")
		h.wantFullRead(protocol == iscsi)
		wantEqual(t, "the searches for a changed volume", h.zfs.Searches, 0)
		h.wantFullRead(false)
		wantEqual(t, "the searches for an idle volume", h.zfs.Searches, 1)
	})
}

func TestEachVolumeIsReadMonthly(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		h.create("a", protocol)
		written := h.wantFullRead(true).Content()
		for range 2 {
			h.now = h.now.Add(29 * day)
			h.wantFullRead(false)
			h.now = h.now.Add(day)
			wantEqual(t, "the content of an idle volume", h.wantFullRead(true).Content(), written)
		}
		for range 2 {
			h.now = h.now.Add(15 * day)
			h.write("a", h.now.String())
			h.wantFullRead(protocol == iscsi || h.now.Sub(monday) > 80*day)
		}
	})
}

// The history is a ring buffer, which a busy pool overwrites within days.
func TestHistoryMustReachOnlyTheLastSearch(t *testing.T) {
	eachProtocol(t, func(t *testing.T, protocol string) {
		h := newHost(t)
		h.create("a", protocol)
		h.wantFullRead(true)
		h.zfs.Received = zfs.Receives{Until: 1 << 50}
		h.wantFullRead(false)
		h.zfs.Received = zfs.Receives{Since: 1 << 50, Until: 1 << 51}
		h.wantFullRead(false)
		h.zfs.Received = zfs.Receives{Since: 1<<51 + 1, Until: 1 << 52}
		h.wantFullRead(true)
	})
}
