package target

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/tarn-csi/tarn/pkg/backup/restic"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

type corruptRepository struct{ Repository }

func (corruptRepository) Snapshots(context.Context, string) ([]restic.Snapshot, error) {
	return []restic.Snapshot{{ID: "0123456789", IsCorrupt: true}}, nil
}

func (corruptRepository) Dump(context.Context, string, string, io.Writer) error {
	return errors.New("invalid data returned")
}

func TestACorruptSnapshotMayBeAReceipt(t *testing.T) {
	target := &Target{Repository: corruptRepository{}}
	if err := target.Expire(t.Context(), nil); !errors.Is(err, fault.Precondition) || target.Damage() == "" {
		t.Errorf("retention returned %v with the damage %q, want a refusal and damage", err, target.Damage())
	}
}
