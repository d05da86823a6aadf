package node

import (
	"context"
	"net/netip"
	"testing"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// oneAddress is a Directory in which no pool moves, and an NFSForwarder with one local address.
type oneAddress struct{}

func (oneAddress) Release(string) {}

func (oneAddress) Locate(_ context.Context, _, _ string, published []netip.AddrPort) ([]netip.AddrPort, error) {
	return published, nil
}

func (oneAddress) Condition(string, string) (volume.Condition, bool) {
	return volume.Condition{}, false
}

func (oneAddress) Mount(t attach.Target, _ []string, mount func(string) error) error {
	return mount("198.18.0.1:" + t.Share)
}

func (oneAddress) IsSource(_, share, source string) bool { return source == "198.18.0.1:"+share }

func TestForwardedMountSurvivesLostRecords(t *testing.T) {
	e := newEnv(t)
	v, target := e.nfs("a"), e.path("pod/a")
	clear(e.Exports)
	e.Exports["198.18.0.1:/tank/csi/a"] = v.export
	restart := func() {
		e.loseState()
		e.s.Directory, e.s.NFSForwarder = oneAddress{}, oneAddress{}
	}
	for range 2 {
		restart()
		must(t, e.stage(v.stageRequest()))
		e.wantLines(v.staging, 1)
	}
	restart()
	must(t, e.publish(v.publishRequest(target)))
	must(t, e.unpublish(v, target))
	must(t, e.unstage(v, v.staging))
	e.wantClean()
}
