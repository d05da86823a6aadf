package kms_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/fake/fakekms"
)

var key = []byte("thirty-two bytes of a secret key")

func start(t *testing.T) (*fakekms.Plugin, *kms.Client) {
	p := fakekms.Start(t)
	return p, p.Client(t, "vault", time.Minute)
}

func roundTrip(t *testing.T, c *kms.Client) kms.Wrapped {
	t.Helper()
	w, err := c.Wrap(t.Context(), key)
	got, unwrapErr := c.Unwrap(t.Context(), w)
	if err != nil || unwrapErr != nil || !bytes.Equal(got, key) {
		t.Errorf("got %q, %v, %v", got, err, unwrapErr)
	}
	return w
}

func wantFault(t *testing.T, err, kind error, texts ...string) {
	t.Helper()
	t.Log(err)
	if !errors.Is(fault.Kind(err), kind) {
		t.Fatalf("got %v, want the kind %v", err, kind)
	}
	for _, text := range append(texts, `KMS "vault"`) {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("the error lacks %q", text)
		}
	}
}

func TestWrapRefusesBadAnswersAndRecovers(t *testing.T) {
	for text, b := range map[string]fakekms.Behavior{
		`healthz "sealed"`:             {Healthz: "sealed"},
		`healthz "OK"`:                 {Healthz: "OK"},
		`version "v1"`:                 {Version: "v1"},
		"key ID is not stable":         {FlapKeyID: true},
		"key ID has 1025 bytes":        {LongKeyID: true},
		"ciphertext has 1025 bytes":    {LongCiphertext: true},
		"annotations have 32769 bytes": {Annotations: map[string][]byte{"a.b": make([]byte, 32766)}},
		`"a" is not a domain`:          {Annotations: map[string][]byte{"a": nil}},
		`"a.b/c" is not a domain`:      {Annotations: map[string][]byte{"a.b/c": nil}},
		"returned a different key":     {WrongPlaintext: true},
	} {
		t.Run(text, func(t *testing.T) {
			p, c := start(t)
			p.Set(b)
			_, err := c.Wrap(t.Context(), key)
			wantFault(t, err, fault.Unavailable, text)
			if c.Status().Err == nil {
				t.Error("the plugin counts as healthy")
			}
			p.Set(fakekms.Behavior{Annotations: map[string][]byte{"a.b.": make([]byte, 32764)}})
			roundTrip(t, c)
		})
	}
}

func TestRotationNeedsNoPoller(t *testing.T) {
	p, c := start(t)
	roundTrip(t, c)
	if roundTrip(t, c); p.Calls("Status") != 1 {
		t.Errorf("Status was called %d times", p.Calls("Status"))
	}
	p.Rotate()
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() { roundTrip(t, c) })
	}
	callers.Wait()
	if s := c.Status(); s.KeyID != "key-2" || s.Err != nil {
		t.Errorf("the status is %+v", s)
	}
}

func TestErrorsDistinguishAnOutageFromALostKey(t *testing.T) {
	p, c := start(t)
	w := roundTrip(t, c)
	p.Replace()
	p.Set(fakekms.Behavior{Healthz: "sealed"})
	_, err := c.Wrap(t.Context(), key)
	wantFault(t, err, fault.Unavailable, "sealed", "key-1") // the key ID of an unhealthy plugin is ignored
	_, err = c.Unwrap(t.Context(), w)
	wantFault(t, err, fault.Unavailable, "sealed", "key-1")
	p.Set(fakekms.Behavior{})
	_, err = c.Unwrap(t.Context(), w)
	wantFault(t, err, fault.Precondition, "unknown key", "key-1")
	if err := c.Status().Err; err != nil {
		t.Errorf("one lost key makes the plugin unhealthy: %v", err)
	}
}

func TestVersionMayChangeOnlyWithARestart(t *testing.T) {
	p, c := start(t)
	roundTrip(t, c)
	p.Set(fakekms.Behavior{Version: "v2beta1"})
	_, err := c.Refresh(t.Context())
	wantFault(t, err, fault.Unavailable, "from v2 to v2beta1")
	p.Restart()
	if _, err := c.Refresh(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestHangingAndMissingPluginsTimeOut(t *testing.T) {
	p := fakekms.Start(t)
	c := p.Client(t, "vault", 100*time.Millisecond)
	p.Set(fakekms.Behavior{Hang: true})
	for range 2 {
		_, err := c.Wrap(t.Context(), key)
		wantFault(t, err, fault.Unavailable, "does not answer", p.Socket)
		_, err = c.Unwrap(t.Context(), kms.Wrapped{KeyID: "old"})
		wantFault(t, err, fault.Unavailable, "does not answer", `"old"`)
		if errors.Is(err, context.DeadlineExceeded) {
			t.Error("the plugin's timeout looks like the caller's")
		}
		p.Stop()
	}
}

func TestCanceledCallLeavesThePluginHealthy(t *testing.T) {
	_, c := start(t)
	roundTrip(t, c)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Wrap(ctx, key); !errors.Is(err, context.Canceled) || c.Status().Err != nil {
		t.Errorf("got %v and the status %+v", err, c.Status())
	}
}
