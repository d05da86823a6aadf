package kms

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus/hooks/test"
	"google.golang.org/grpc"
	api "k8s.io/kms/apis/v2"
)

// echoPlugin needs no socket, so it works with a fake clock. It encrypts even while sealed.
type echoPlugin struct {
	polls  atomic.Int32
	sealed atomic.Bool
}

func (p *echoPlugin) Status(context.Context, *api.StatusRequest, ...grpc.CallOption) (*api.StatusResponse, error) {
	if p.polls.Add(1); p.sealed.Load() {
		return &api.StatusResponse{Healthz: "sealed"}, nil
	}
	return &api.StatusResponse{Version: "v2", Healthz: "ok", KeyId: "1"}, nil
}

func (*echoPlugin) Encrypt(_ context.Context, r *api.EncryptRequest, _ ...grpc.CallOption) (*api.EncryptResponse, error) {
	return &api.EncryptResponse{KeyId: "1", Ciphertext: slices.Clone(r.Plaintext)}, nil
}

func (*echoPlugin) Decrypt(_ context.Context, r *api.DecryptRequest, _ ...grpc.CallOption) (*api.DecryptResponse, error) {
	return &api.DecryptResponse{Plaintext: slices.Clone(r.Ciphertext)}, nil
}

func TestPollingAndTheLifetimeOfAStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, logged := test.NewNullLogger()
		p := &echoPlugin{}
		c := &Client{config: Config{Timeout: DefaultTimeout, Log: log}, plugin: p, keys: map[string]keyState{}}
		go Clients{c}.Run(t.Context())
		for i, step := range []struct {
			sealed  bool
			seconds int
			polls   int32
			wraps   bool
		}{
			{false, 121, 3, true},
			{true, 178, 12, true},
			{true, 2, 1, false},
			{false, 60, 1, true},
		} {
			p.sealed.Store(step.sealed)
			time.Sleep(time.Duration(step.seconds) * time.Second)
			polls := p.polls.Load()
			if _, err := c.Wrap(t.Context(), []byte("key")); polls != step.polls || (err == nil) != step.wraps {
				t.Errorf("step %d: %d polls, and Wrap returned %v", i, polls, err)
			}
			if _, err := c.Unwrap(t.Context(), Wrapped{}); err != nil {
				t.Errorf("step %d: %v", i, err)
			}
			p.polls.Store(0)
		}
		if n := len(logged.AllEntries()); n != 3 {
			t.Errorf("the poller logged %d messages for 3 changes", n)
		}
	})
}
