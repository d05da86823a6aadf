package damage

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/status"
)

// fakePool is not imported if its state is empty.
type fakePool struct {
	t     *testing.T
	state string
	log   zfs.Damage
}

func (p fakePool) PoolState(context.Context, string) (string, error) {
	if p.state == "" {
		return "", zfs.ErrNotExist
	}
	return p.state, nil
}

func (p fakePool) Damage(context.Context, string) (zfs.Damage, error) {
	if p.state == "" || p.state == zfs.Suspended {
		p.t.Errorf("the log was read in the state %q", p.state)
	}
	return p.log, nil
}

var pools = []record.Layout{{Name: "fast", Parent: "tank/csi"}, {Name: "slow", Parent: "tank/csi2"}}

func TestEachDatasetIsNamedOnce(t *testing.T) {
	log := zfs.Damage{InMetadata: true, Datasets: []string{
		"tank/csi/.tombstones/c@s", "tank/csi/a", "tank/csi/a-b", "tank/csi/a@s", "tank/csi2/b", "tank/home", "tank/home@s",
	}}
	got, err := Finder{fakePool{t, "DEGRADED", log}, pools}.Find(t.Context(), pools[0])
	want := status.Damage{Pool: "fast", Zpool: "tank", InMetadata: true, Volumes: []string{"fast/a", "fast/a-b"}, Datasets: []string{"tank/csi/.tombstones/c", "tank/home"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

func TestOnlyAWorkingPoolIsRead(t *testing.T) {
	for state, want := range map[string]error{"": nil, zfs.Suspended: zfs.ErrSuspended} {
		if _, err := (Finder{fakePool{t: t, state: state}, pools}).Find(t.Context(), pools[0]); !errors.Is(err, want) {
			t.Errorf("state %q: got %v, want %v", state, err, want)
		}
	}
}
