package replace

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// This file recognizes a volume that already has the wanted data.

// isUntouchedSinceExchange reports whether neither a node nor the host has changed a volume since an exchange.
func (s Service) isUntouchedSinceExchange(ctx context.Context, live *record.Volume, req Request) (bool, error) {
	if isUnused := live.IsUnusedSinceExchange(); !isUnused || req.Undo {
		return isUnused, nil
	}
	written, _, err := s.Backups.WrittenBytes(ctx, live)
	return written == 0, err
}

// isRepeated reports whether a request for an untouched volume is fulfilled, whatever the repository has by now.
// agreed can be nil.
func isRepeated(live *record.Volume, req Request, agreed *Item) bool {
	mark := live.Substitute()
	if agreed != nil {
		return agreed.Outgoing == mark.For
	}
	// The claim's last backup can only have the data of an untouched volume.
	wantsOwnLastBackup := req.From == "" && req.Installation == "" && req.At.IsZero()
	return mark.Selection == req.selection() && (req.Undo || wantsOwnLastBackup)
}

// hasChosenData reports whether the volume was restored from the data of the chosen backup, and keeps its key.
func (j *job) hasChosenData(req Request) bool {
	if j.State != Planned || j.live.MissingFiles() != "" && !req.Incomplete {
		return false
	}
	mark := j.live.Substitute()
	changesKey := (req.KMS != "" || req.Plaintext) && mark.Selection != req.selection()
	isFromTrash := strings.HasPrefix(mark.Selection, undoFlag)
	return j.live.Choice().Source == j.choice.Backup.Data && !changesKey && !isFromTrash
}

func (j *job) setReplaced(isFromTrash bool) {
	j.Item = Item{Volume: j.Volume, Owner: j.Owner, Nodes: j.Nodes, State: Replaced, Outgoing: j.live.Substitute().For}
	j.choice = backup.Choice{}
	j.describe(j.live, isFromTrash)
}
