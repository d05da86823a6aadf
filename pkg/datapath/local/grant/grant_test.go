package grant

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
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

// The node has opened the grant, and waits for its lock while the controller removes it.
func TestWaitingUseGetsNoRemovedGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, g := Store{t.TempDir()}, Grant{VolumeID: "tank/a", Dataset: "tank/csi/a", Import: "1"}
		var got Grant
		used := make(chan error)
		err := errors.Join(s.Put(g), s.Remove(g.VolumeID, func() error {
			go func() { used <- s.Use(t.Context(), g.VolumeID, func(g Grant) error { got = g; return nil }) }()
			synctest.Wait()
			return nil
		}))
		if err := errors.Join(err, <-used); err != nil || got != (Grant{}) {
			t.Errorf("the node may mount %+v after the release: %v", got, err)
		}
	})
}

func TestShorterGrantReplacesALongerOne(t *testing.T) {
	s, g := Store{t.TempDir()}, Grant{VolumeID: "tank/a", Dataset: "tank/csi/a"}
	longer := g
	longer.Import = "1234567890"
	err := errors.Join(s.Put(longer), s.Put(g))
	if got, _, getErr := s.Get(g.VolumeID); errors.Join(err, getErr) != nil || got != g {
		t.Errorf("got %+v: %v", got, errors.Join(err, getErr))
	}
}
