//go:build faults

package joining

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/cli/join"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

// fault fails one step: a change of a file, a request or a response. A power cut also fails all later steps, on all machines.
type fault struct {
	at         int32
	isPowerCut bool
	count      atomic.Int32
}

// during runs work under the fault. It then restarts the daemons that have crashed.
func (f *fault) during(s *site, work func(context.Context)) {
	ctx, cut := context.WithCancel(s.Context())
	defer cut()
	step := func(name string) error {
		if f.count.Add(1) != f.at {
			return ctx.Err()
		}
		if s.Logf("step %d fails: %s", f.at, name); f.isPowerCut {
			cut()
		}
		return failpoint.ErrInjected
	}
	failpoint.Set(func(_ context.Context, _ failpoint.Kind, name string) (func(), error) {
		if !strings.HasPrefix(name, "rename") { // only the rename makes a write visible
			return func() {}, ctx.Err()
		}
		return func() {}, step(name)
	})
	defer failpoint.Set(nil)
	s.intercept(func(method string, _ any, send func() error) error {
		if method != string(machines.Propose) && method != string(machines.Admit) {
			return send()
		}
		if err := step(method); err != nil {
			return err
		}
		return errors.Join(send(), step("response to "+method))
	})
	work(ctx)
	if s.pass(0); f.isPowerCut {
		s.stop()
	}
	failpoint.Set(nil)
	s.tap.Store(nil)
	for _, m := range s.machines {
		if m.cancel == nil && strings.Contains(m.read("tarn.yaml"), "mode:") {
			m.start()
		}
	}
}

var powerCut, bothKinds = []bool{true}, []bool{true, false}

// eachStep repeats a test until the fault lies beyond its last step.
func eachStep(t *testing.T, name string, powerCuts []bool, test func(*site, *fault)) {
	for _, isPowerCut := range powerCuts {
		t.Run(fmt.Sprint(name, ", power cut ", isPowerCut), func(t *testing.T) {
			for at, steps := int32(1), int32(1); at <= steps+1; at++ {
				f := &fault{at: at, isPowerCut: isPowerCut}
				simulate(t, func(s *site) { test(s, f) })
				if steps = min(at, f.count.Load()); steps == 0 {
					t.Fatal("the test has no steps")
				}
			}
		})
	}
}

// join requires that a join succeeds, at the latest when it is repeated.
func (f *fault) join(m *machine, r join.Request) {
	var err error
	if f.during(m.s, func(ctx context.Context) { err = m.joinUntil(ctx, r) }); err != nil {
		if !f.isPowerCut { // nobody reads the error of a machine without power
			m.s.has(err, "cannot write "+m.dir)
			m.s.has(err, failpoint.ErrInjected.Error())
		}
		m.s.must(m.join(r))
	}
}

func TestEachStepOfAJoin(t *testing.T) {
	eachStep(t, "first host", bothKinds, func(s *site, f *fault) {
		r, a := s.router(oneHost), s.host("a").serveAlone(ownKey)
		a.volumes = inUse
		f.join(a, r.invite(a))
		s.equal("keys", r.read("master.key")+a.read("master.key"), ownKey.Hex()+ownKey.Hex())
		s.equal("list", r.list(), "a joined, r* joined")
	})
	eachStep(t, "partner", powerCut, func(s *site, f *fault) {
		a, b := s.firstHost(withPair+withKMS), s.host("b").serveAlone(otherKey)
		f.join(b, a.invite(b))
		for _, name := range []string{"master.key", "kms.keys", pairKey} {
			s.equal(name, b.read(name), a.read(name))
		}
		s.equal("old key", b.read("master.key."+otherKey.Fingerprint()), otherKey.Hex())
		s.equal("list", b.list(), "a* joined, b* joined, c not joined")
	})
	eachStep(t, "new CA", powerCut, func(s *site, f *fault) {
		a := s.firstHost(withPair)
		b := a.add(s.host("b"))
		s.must(a.ReplaceCA(s.Context()))
		request := a.invite(b)
		request.ReplaceCA = true
		f.join(b, request)
		s.equal("list", b.list(), "a* joined, b* joined, c not joined")
	})
	eachStep(t, "node", bothKinds, func(s *site, f *fault) {
		a, n := s.firstHost(oneHost), s.node("n")
		f.join(n, a.invite(n))
		s.equal("key", n.read("node.key"), chap.NodeKey(ownKey, "n").Hex())
		s.must(n.connect(a))
	})
}

func TestEachStepOfAHolder(t *testing.T) {
	eachStep(t, "first start", bothKinds, func(s *site, f *fault) {
		f.during(s, func(context.Context) { s.firstHost(oneHost) })
		s.pass(time.Second)
		s.equal("list", s.machines[0].list(), "a* joined")
	})
	eachStep(t, "renewal with new settings", powerCut, func(s *site, f *fault) {
		r := s.router(oneHost)
		a, n := r.add(s.host("a")), r.add(s.node("n"))
		s.stop()
		s.pass(2 * year)
		f.during(s, func(context.Context) {
			a.start()
			r.announce(twoHosts)
			s.pass(time.Second)
			n.start()
		})
		s.must(n.connect(a))
		s.pass(syncTime)
		for _, m := range s.machines {
			s.equal("years left and hosts of "+m.name, []int{m.start().yearsLeft(), len(m.config.Hosts)}, "[10 2]")
		}
	})
}
