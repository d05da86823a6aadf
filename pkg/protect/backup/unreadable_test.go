package backup

import (
	"errors"
	"testing"
)

func (h *host) wantUnreadable(words string) {
	h.T.Helper()
	wantText(h.T, "the problem", h.backups.Status()[0].Unreadable[h.volume("a").UUID], words)
}

const wholeDisk = "bytes 0 to 2097151 (unreadable in the pool)"

func TestUnreadableImageIsSavedAsIncomplete(t *testing.T) {
	h := newHost(t)
	h.create("a", iscsi)
	h.run().ok()
	h.write("a", "a2")
	h.zfs.IsUnreadable = true
	h.run().fails("lacks " + wholeDisk)
	h.wantUnreadable(wholeDisk)
	h.zfs.IsUnreadable = false
	h.wantRestored(h.restore(beside("a")).ok().warns("--incomplete"), "a1")
	req := beside("a")
	req.Incomplete = true
	wantText(t, "the record", h.volume(h.restore(req).ok().Backups[0].Restored.Name).MissingFiles(), wholeDisk)
	h.run("a").ok()
	h.wantUnreadable("")
}

func TestAuditGivesWayToAnUnreadableBlock(t *testing.T) {
	h := hostWithSegments(t)
	written := h.wantMethod("a2", "incremental").Content()
	h.now = h.now.Add(31 * day)
	h.zfs.IsUnreadable, h.zfs.FullSendErr = true, errors.New("I/O error")
	wantEqual(t, "the content", h.wantMethod("", "incremental").Content(), written)
	h.wantUnreadable("has them from an earlier one")
	h.wantSaved("a1 a2 a2")

	h.zfs.IsUnreadable = false
	h.run("a").fails("I/O error") // no unreadable block explains it
	h.zfs.FullSendErr = nil
	h.wantMethod("", "audit")
	h.wantUnreadable("")
}

func TestIncompleteDiskIsNoParent(t *testing.T) {
	h := hostWithSegments(t)
	h.write("a", "a2")
	h.zfs.IsUnreadable, h.zfs.SendErr = true, errors.New("I/O error")
	h.run("a").fails("lacks " + wholeDisk)
	h.zfs.IsUnreadable, h.zfs.SendErr = false, nil
	h.wantRestoredAt(h.wantMethod("", "incremental"), "a2")
}
