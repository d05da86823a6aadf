package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/tarn-csi/tarn/pkg/directory"
)

func TestWaitAckedNamesTheLaggards(t *testing.T) {
	each(t, allVariants, func(t *testing.T, f *fixture, good *rawStream) {
		refusing, mute := f.open("refusing"), f.open("mute")
		f.open("unconcerned").send(ask{kind: endpoints, names: "b.nfs"})
		for _, s := range []*rawStream{good, refusing, mute} {
			s.send(ask{kind: endpoints, names: "*"})
			s.accept(endpoints, "a.nfs b.nfs")
		}
		f.publish("a=draining b")
		good.accept(endpoints, "a.nfs")
		refusing.nack(refusing.expect(endpoints, "a.nfs"), "")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := f.WaitAcked(ctx, "a")
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "from mute at bufconn (no answer), refusing at bufconn (no nftables):") {
			t.Fatalf("got %v", err)
		}
		must(t, refusing.stream.CloseSend())
		mute.accept(endpoints, "a.nfs")
		must(t, f.WaitAcked(ctx, "a"))
	})
}

func TestACKCoversOnlyItsOwnResponse(t *testing.T) {
	each(t, allVariants, func(_ *testing.T, f *fixture, s *rawStream) {
		s.send(ask{kind: endpoints, names: "*"})
		f.publish("a=draining b")
		s.accept(endpoints, "a.nfs b.nfs")
		f.expectPending("a")
		s.nack(s.expect(endpoints, "a.nfs"), "")
		f.publish("a=draining b=degraded")
		s.accept(endpoints, "b.nfs")
		f.expectPending("a")
	})
}

func TestInvalidReportsChangeNothing(t *testing.T) {
	each(t, deltaVariants, func(t *testing.T, f *fixture, s *rawStream) {
		noPort, noAddress := report("d"), report("d")
		noPort.Addresses, noAddress.Addresses = []string{"192.0.2.1"}, nil
		for want, bad := range map[string]directory.Report{"host:port": noPort, "no address": noAddress, "twice": report("c"), "lacks the pool": {}} {
			if err := f.Publish([]directory.Report{report("c"), bad}); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		s.send(ask{kind: clusters})
		s.expect(clusters, "a.nfs b.nfs")
	})
}

func (f *fixture) expectWarning(want string) {
	f.t.Helper()
	if e := f.logs.LastEntry(); e == nil || !strings.Contains(fmt.Sprint(e.Data), want) {
		f.t.Errorf("the last log entry is %v, want %q", e, want)
	}
}

func TestBadRequestEndsOnlyItsStream(t *testing.T) {
	garbage, node := &emptypb.Empty{}, &core.Node{Id: "bad"}
	garbage.ProtoReflect().SetUnknown([]byte{0xff, 0xff, 0xff})
	var many strings.Builder
	for i := range maxStreamCost / entryBytes {
		fmt.Fprintln(&many, i)
	}
	each(t, allVariants, func(t *testing.T, f *fixture, good *rawStream) {
		good.send(ask{kind: endpoints, names: "a.nfs"})
		good.accept(endpoints, "a.nfs")
		for want, message := range map[string]any{
			"invalid wire-format": garbage,
			"set node.id":         f.request(ask{kind: clusters}),
			`Secret" is unknown`:  f.request(ask{kind: "tls.v3.Secret", node: node}),
			"send less metadata":  f.request(ask{kind: clusters, node: &core.Node{Id: strings.Repeat("x", maxNodeBytes)}}),
			"larger than max":     f.request(ask{kind: clusters, node: &core.Node{Id: strings.Repeat("x", maxRequestBytes)}}),
			"subscribe to *":      f.request(ask{kind: clusters, node: node, names: many.String()}),
			"name has 513 bytes":  f.request(ask{kind: clusters, node: node, names: strings.Repeat("x", maxNameBytes+1)}),
		} {
			s := f.open("bad")
			if err := s.stream.SendMsg(message); !errors.Is(err, io.EOF) {
				must(t, err)
			}
			if err := s.next().err; !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
			f.expectWarning(want)
		}
		for range maxWarningsPerMinute {
			f.open("").send(ask{kind: clusters})
		}
		if warnings, subscribers := len(f.logs.AllEntries()), len(f.Subscribers()); warnings != maxWarningsPerMinute || subscribers != 1 {
			t.Errorf("got %d warnings and %d subscribers", warnings, subscribers)
		}
		f.publish("a=draining")
		good.expect(endpoints, "a.nfs")
	})
}

func TestSlowSubscriberGetsOnlyTheLatestState(t *testing.T) {
	each(t, allVariants, func(_ *testing.T, f *fixture, s *rawStream) {
		s.send(ask{kind: endpoints, names: "a.nfs"})
		for range 50 {
			f.publish("a=degraded")
			f.publish("a=draining")
		}
		s.accept(endpoints, "a.nfs")
		s.accept(endpoints, "a.nfs")
		s.expectSilence()
		f.expectPending("")
	})
}

func TestClientThatNeverReadsIsDropped(t *testing.T) {
	each(t, allVariants, func(t *testing.T, f *fixture, good *rawStream) {
		large := report("a")
		large.Identity = map[string]string{"filler": strings.Repeat("x", 1<<18)}
		must(t, f.Publish([]directory.Report{large}))
		stream, err := f.newStream(t.Context(), f.conn)
		must(t, err)
		for _, kind := range []string{endpoints, clusters} {
			must(t, stream.SendMsg(f.request(ask{kind: kind, names: "*", node: &core.Node{Id: "deaf"}})))
			synctest.Wait()
		}
		f.publish("a b")
		good.send(ask{kind: endpoints, names: "*"})
		good.accept(endpoints, "a.nfs b.nfs")

		time.Sleep(sendTimeout + time.Second)
		f.expectWarning("has not read")
		if got := f.Subscribers(); len(got) != 1 || got[0].Node != "n1" {
			t.Errorf("got %+v", got)
		}
	})
}
