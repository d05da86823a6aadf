package backup

import (
	"context"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestReadFiles(t *testing.T) {
	h := newHost(t, rig.WithKMS(t))
	h.create("a", nfs)
	h.create("disk", iscsi)
	h.create("secret", nfs, "encryption", "on")
	h.run().ok()
	var sent string
	read := func(name, backupOf string, plaintext bool) error {
		query := browse.Query{Paths: [][]byte{[]byte("data")}, AsArchive: true, Plaintext: plaintext}
		req := FilesRequest{Scope: named(name), BackupID: h.list(backupOf).ok().Backups[0].ID, Query: query}
		return h.backups.ReadFiles(t.Context(), req, func(_ context.Context, p browse.Piece) error {
			sent += p.Source + string(p.Data)
			h.forget(h.backups, ForgetRequest{Scope: named(name)}).fails("is reading target")
			return nil
		})
	}
	rig.WantKind(t, read("disk", "disk", false), fault.Invalid, "--as")
	rig.WantKind(t, read("secret", "secret", false), fault.Precondition, "--plaintext")
	rig.WantKind(t, read("a", "secret", true), fault.Aborted)
	wantText(t, "the refused answers", sent, "")

	h.DeleteAll("secret")
	rig.Must(t, read("secret", "secret", true))
	wantText(t, "the answer", sent, "the backup of shop/secret from 2021")
	wantText(t, "the answer", sent, "secret1")
	h.forget(h.backups, ForgetRequest{Scope: named("secret")}).ok()
}
