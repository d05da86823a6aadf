package target

import (
	"context"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
)

type corruptRepository struct{ Repository }

func (corruptRepository) Snapshots(context.Context, string) ([]restic.Snapshot, error) {
	return []restic.Snapshot{{ID: "0123456789", IsCorrupt: true}}, nil
}

func (corruptRepository) ReadBytes(context.Context, restic.Snapshot, string) ([]byte, error) {
	return nil, errors.New("invalid data returned")
}

func TestACorruptSnapshotMayBeAReceipt(t *testing.T) {
	target := &Target{Repository: corruptRepository{}}
	if err := target.Expire(t.Context(), nil); !errors.Is(err, fault.Precondition) || target.Damage() == "" {
		t.Errorf("retention returned %v with the damage %q, want a refusal and damage", err, target.Damage())
	}
}
