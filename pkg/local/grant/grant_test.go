package grant

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestRemoveAndUseExcludeEachOther(t *testing.T) {
	s, g := Store{t.TempDir()}, Grant{VolumeID: "tank/a", Dataset: "tank/csi/a"}
	err := errors.Join(s.Put(g), s.Use(t.Context(), g.VolumeID, func(Grant) error {
		return s.Remove(g.VolumeID, func() error { return nil })
	}))
	if !errors.Is(err, fault.Unavailable) {
		t.Errorf("a removal during a mount: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	err = s.Remove(g.VolumeID, func() error { return s.Use(ctx, g.VolumeID, func(Grant) error { return nil }) })
	if kept, _, _ := s.Get(g.VolumeID); !errors.Is(err, fault.Unavailable) || kept != g {
		t.Errorf("a mount during a removal: %v, and the grant is %+v", err, kept)
	}
}

func TestRevokedGrantStillDescribesItsUse(t *testing.T) {
	s := Store{t.TempDir()}
	err := errors.Join(s.Put(Grant{VolumeID: "tank/a", Dataset: "a", Import: "1"}), s.Put(Grant{VolumeID: "tank2/b", Dataset: "b"}),
		s.Revoke("tank/a", "y", "x"), s.Revoke("tank/a", "x"), s.Revoke("tank/c"))
	list, listErr := s.List("tank")
	if err := errors.Join(err, listErr); err != nil || !slices.Equal(list, []Grant{{VolumeID: "tank/a", Dataset: "a", Pods: "x y"}}) {
		t.Errorf("got %+v: %v", list, err)
	}
}
