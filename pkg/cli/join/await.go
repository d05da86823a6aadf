package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/token"
)

// maxClockSkew is far below the life of a certificate. A greater difference is a broken clock, which would also disorder snapshots.
const maxClockSkew = time.Hour

// applicant is the side of a join that waits for a holder of the CA. Several holders can call at once.
type applicant struct {
	token token.Token
	// review checks a proposal. It can be called more than once, but not concurrently.
	review func(context.Context, machines.Proposal) (machines.Application, error)

	mu         sync.Mutex
	hasApplied atomic.Bool
}

// refusalGrace lets the holder that has the token call, although another holder has refused.
const refusalGrace = 3 * time.Second

// await answers on the listener until a holder admits the machine, the join fails, or the timeout ends.
func (a *applicant) await(ctx context.Context, l net.Listener, timeout time.Duration) (w machines.Welcome, err error) {
	secure, err := a.token.Server()
	if err != nil {
		return w, errors.Join(err, l.Close())
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no holder of the token's CA has called within %s: check that the token is for this machine's address, and open port %d to the routers or the first host", timeout, a.token.Port))
	defer cancel()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	welcomes := make(chan machines.Welcome, 1)
	server := link.NewServer(secure, quiet.Logger(), grpc.WaitForHandlers(true))
	machines.Greet.Handle(server, func(_ context.Context, none machines.None) (machines.None, error) { return none, nil })
	machines.Propose.Handle(server, func(_ context.Context, p machines.Proposal) (machines.Application, error) {
		application, err := a.apply(ctx, p)
		if err != nil {
			fail(err)
		} else {
			a.hasApplied.Store(true)
		}
		return application, err
	})
	machines.Refuse.Handle(server, func(_ context.Context, reason string) (machines.None, error) {
		time.AfterFunc(refusalGrace, func() { fail(errors.New(reason)) })
		return machines.None{}, nil
	})
	var delay atomic.Pointer[string]
	machines.Postpone.Handle(server, func(_ context.Context, reason string) (machines.None, error) {
		delay.Store(&reason)
		return machines.None{}, nil
	})
	machines.Admit.Handle(server, func(_ context.Context, w machines.Welcome) (machines.None, error) {
		if !a.hasApplied.Load() { // the proposal went to an interrupted command, and the holder will call again
			return machines.None{}, nil
		}
		select {
		case welcomes <- w:
		default:
		}
		return machines.None{}, nil
	})
	go func() { fail(server.Serve(l)) }()
	select {
	case w = <-welcomes:
	case <-ctx.Done():
		if err = context.Cause(ctx); ctx.Err() == context.DeadlineExceeded && delay.Load() != nil {
			err = errors.New(*delay.Load() + "; the command is safe to repeat")
		}
	}
	defer time.AfterFunc(refusalGrace, server.Stop).Stop()
	server.GracefulStop()
	return w, err
}

func (a *applicant) apply(ctx context.Context, p machines.Proposal) (machines.Application, error) {
	if time.Since(p.Time).Abs() > maxClockSkew {
		return machines.Application{}, fmt.Errorf("this machine's clock shows %s, and that of the CA's holder %s: correct the wrong one", utc(time.Now()), utc(p.Time))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.review(ctx, p)
}

func utc(t time.Time) string { return t.UTC().Format(time.RFC3339) }
