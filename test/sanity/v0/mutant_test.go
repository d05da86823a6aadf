package sanityv0

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/tarn-csi/tarn/test/poll"
)

// mutant is the reference with one deliberate fault.
type mutant struct {
	// name describes the fault.
	name string
	// caught is the check that must detect the fault.
	caught string
	// fault, if set, wraps the reference plugin's calls.
	fault fault
	// setup and options, if set, modify the plugin and the suite's options.
	setup   func(r *reference)
	options func(o *Options, r *reference)
	// controllerOnly serves the controller at a socket of its own, and puts the
	// fault there only.
	controllerOnly bool
}

// fault is a server-side interceptor, and next calls the reference plugin. A fault may read
// and change the plugin's state while holding its lock.
type fault func(ctx context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error)

func (f fault) interceptor(r *reference) grpc.UnaryServerInterceptor {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		return f(ctx, r, req.(proto.Message), func(m proto.Message) (proto.Message, error) {
			resp, err := next(ctx, m)
			if err != nil {
				return nil, err
			}
			return resp.(proto.Message), nil
		})
	}
}

// Each mutant fails its named check.
func TestMutants(t *testing.T) {
	skipWithEndpoint(t)
	for _, m := range mutants() {
		t.Run(strings.ReplaceAll(m.caught, "/", ".")+"/"+m.name, func(t *testing.T) {
			if !strings.HasPrefix(m.caught, "concurrency/") {
				MustFail(t, m.start(t), m.caught)
				return
			}
			// On a busy machine, the calls of one run may not overlap.
			poll.Until(t, "a failure of "+m.caught, func() bool {
				tb := &recorder{TB: t}
				MustFail(tb, m.start(t), m.caught)
				return !tb.failed
			})
		})
	}
}

// start serves the mutant, and returns the options that check it.
func (m mutant) start(t *testing.T) Options {
	r := newReference()
	if m.setup != nil {
		m.setup(r)
	}
	var o Options
	if m.controllerOnly {
		o = r.options(t, r.serve(t, nil))
		o.ControllerEndpoint = r.serve(t, m.fault.interceptor(r))
	} else {
		o = r.options(t, r.serve(t, m.fault.interceptor(r)))
	}
	if m.options != nil {
		m.options(&o, r)
	}
	// The wire and cleanup checks depend on the calls of all other checks.
	topic, _, _ := strings.Cut(m.caught, "/")
	if !*wholeSuite && topic != "wire" && topic != "cleanup" {
		o.Only = regexp.MustCompile("^" + topic + "/")
	}
	return o
}

// One mutant for each check proves that the check can fail.
func TestEveryCheckHasOneMutant(t *testing.T) {
	count := map[string]int{}
	for _, m := range mutants() {
		count[m.caught]++
	}
	for _, ck := range Checks() {
		if n := count[ck.Name]; n != 1 {
			t.Errorf("check %s has %d mutants, want 1", ck.Name, n)
		}
	}
}

// MustFail itself fails on a plugin without a fault.
func TestMustFailRejectsAnHonestPlugin(t *testing.T) {
	skipWithEndpoint(t)
	r := newReference()
	tb := &recorder{TB: t}
	MustFail(tb, r.options(t, r.serve(t, nil)), "identity/vendor-version-is-set")
	if !tb.failed {
		t.Error("MustFail took an honest plugin for a faulty one")
	}
}

// recorder is a testing.TB that records a failure instead of reporting it.
type recorder struct {
	testing.TB
	failed bool
}

func (r *recorder) Errorf(string, ...any) { r.failed = true }

// both applies several faults, the first outermost.
func both(faults ...fault) fault {
	if len(faults) == 1 {
		return faults[0]
	}
	return func(ctx context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		return faults[0](ctx, r, req, func(m proto.Message) (proto.Message, error) {
			return both(faults[1:]...)(ctx, r, m, next)
		})
	}
}

// editRequests changes requests of one type before the plugin receives them.
func editRequests[Req proto.Message](edit func(r *reference, req Req)) fault {
	return func(_ context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		if m, ok := req.(Req); ok {
			r.mu.Lock()
			edit(r, m)
			r.mu.Unlock()
		}
		return next(req)
	}
}

// editResponses changes responses of one type, or the plugin's state.
func editResponses[Resp proto.Message](edit func(r *reference, resp Resp)) fault {
	return after(func(r *reference, _ proto.Message, resp Resp) { edit(r, resp) })
}

// after calls do after a successful request.
func after[Req, Resp proto.Message](do func(r *reference, req Req, resp Resp)) fault {
	return func(_ context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		resp, err := next(req)
		if err != nil {
			return nil, err
		}
		in, isReq := req.(Req)
		out, isResp := resp.(Resp)
		if isReq && isResp {
			r.mu.Lock()
			do(r, in, out)
			r.mu.Unlock()
		}
		return resp, nil
	}
}

// recodes replaces an error code for matching requests.
func recodes[Req proto.Message](from, to codes.Code, when func(Req) bool) fault {
	return func(_ context.Context, _ *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		resp, err := next(req)
		if m, ok := req.(Req); ok && status.Code(err) == from && (when == nil || when(m)) {
			return nil, status.Error(to, status.Convert(err).Message())
		}
		return resp, err
	}
}

// refuses returns an error for matching requests.
func refuses[Req proto.Message](code codes.Code, when func(r *reference, req Req) bool) fault {
	return func(_ context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		if m, ok := req.(Req); ok {
			r.mu.Lock()
			refuse := when(r, m)
			r.mu.Unlock()
			if refuse {
				return nil, status.Error(code, "refused by the mutant")
			}
		}
		return next(req)
	}
}

// pretends returns OK for matching requests without executing them.
func pretends[Req, Resp proto.Message](when func(r *reference, req Req) bool) fault {
	return func(_ context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		if m, ok := req.(Req); ok {
			r.mu.Lock()
			pretend := when(r, m)
			r.mu.Unlock()
			if pretend {
				return empty[Resp](), nil
			}
		}
		return next(req)
	}
}

// forgives replaces an error code with OK.
func forgives[Req, Resp proto.Message](code codes.Code) fault {
	return func(_ context.Context, _ *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		resp, err := next(req)
		if _, ok := req.(Req); ok && status.Code(err) == code {
			return empty[Resp](), nil
		}
		return resp, err
	}
}

// forgets hides part of the plugin's state during requests of one type. hide removes the
// state and returns a function that restores it.
func forgets[Req proto.Message](hide func(r *reference, req Req) (putBack func())) fault {
	return func(_ context.Context, r *reference, req proto.Message, next func(proto.Message) (proto.Message, error)) (proto.Message, error) {
		m, ok := req.(Req)
		if !ok {
			return next(req)
		}
		r.mu.Lock()
		putBack := hide(r, m)
		r.mu.Unlock()
		defer func() {
			r.mu.Lock()
			putBack()
			r.mu.Unlock()
		}()
		return next(req)
	}
}

func empty[M proto.Message]() M {
	var none M
	return none.ProtoReflect().New().Interface().(M)
}

// has reports whether id is the suite's volume for topic.
func (r *reference) has(id, topic string) bool {
	v := r.volumes[id]
	return v != nil && strings.HasSuffix(v.request.GetName(), "-"+topic)
}

// isMultiNode reports whether the volume was created for several nodes.
func (r *reference) isMultiNode(id string) bool {
	v := r.volumes[id]
	return v != nil && multi(v.request.GetVolumeCapabilities()[0])
}
