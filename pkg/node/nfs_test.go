package node

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// oneAddress is a Directory in which no pool moves, and an NFSForwarder with one local address.
type oneAddress struct{}

func (oneAddress) Follows(string) bool { return true }

func (oneAddress) Release(string) {}

func (oneAddress) Locate(_ context.Context, _, _ string, published []netip.AddrPort) ([]netip.AddrPort, error) {
	return published, nil
}

func (oneAddress) Condition(string, string) (volume.Condition, bool) {
	return volume.Condition{}, false
}

func (oneAddress) Mount(_ context.Context, t attach.Target, _ []string, mount func(string) error) error {
	return mount("198.18.0.1:" + t.Share)
}

func (oneAddress) Problem(string) error { return nil }

func (oneAddress) IsSource(_, share, source string) bool { return source == "198.18.0.1:"+share }

func TestForwardedMountSurvivesLostRecords(t *testing.T) {
	e := newEnv(t)
	v, target := e.nfs("a"), e.path("pod/a")
	clear(e.Exports)
	e.Exports["198.18.0.1:/tank/csi/a"] = v.export
	restart := func() {
		e.loseState()
		e.s.directory, e.s.forwarder = oneAddress{}, oneAddress{}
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

// brokenForwarder is an NFSForwarder that mounts directly.
type brokenForwarder struct{ oneAddress }

func (brokenForwarder) Mount(_ context.Context, t attach.Target, _ []string, mount func(string) error) error {
	return mount(t.Server + ":" + t.Share)
}

func (brokenForwarder) Problem(string) error { return errors.New("a notrack rule") }

func TestFallbackToADirectMountIsReported(t *testing.T) {
	e := newEnv(t)
	v := e.nfs("a")
	e.s.directory, e.s.forwarder = oneAddress{}, brokenForwarder{}
	must(t, e.stage(v.stageRequest()))
	list, err := e.s.VolumeHealth(t.Context(), HealthRequest{VolumeID: v.id})
	if err != nil || len(list) != 1 || list[0].Reason != "ForwardingFailed" || !strings.Contains(list[0].Message, "notrack") {
		t.Errorf("the conditions are %+v, %v", list, err)
	}
	wantKind(t, e.s.CheckMovable(t.Context(), "tank"), fault.Precondition, v.id)
}
