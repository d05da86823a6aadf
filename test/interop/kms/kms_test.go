// Package kms tests Tarn's KMS client and provider against the counterparts of kube-apiserver.
package kms

import (
	"bytes"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/apiserver/pkg/storage/value/encrypt/envelope/kmsv2"
	mock "k8s.io/apiserver/pkg/storage/value/encrypt/envelope/testing/v2"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

var secret = []byte("thirty-two bytes of a secret key")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Tarn's client follows kube-apiserver's test plugin through a rotation, a failure and a restart.
func TestClient(t *testing.T) {
	ctx, socket := t.Context(), filepath.Join(t.TempDir(), "kms.sock")
	plugin := mock.NewBase64Plugin(t, socket)
	client, err := kms.New(kms.Config{Name: "base64", Socket: socket, Timeout: time.Minute})
	must(t, err)
	defer func() { must(t, client.Close()) }()

	first, err := client.Wrap(ctx, secret)
	must(t, err)
	if first.KeyID != "1" || len(first.Annotations) != 1 || !bytes.Equal(plugin.LastEncryptRequest(), secret) {
		t.Errorf("the wrapped key is %+v", first)
	}
	plugin.UpdateKeyID()
	if w, err := client.Wrap(ctx, secret); err != nil || w.KeyID != "2" {
		t.Errorf("after a rotation: %+v, %v", w, err)
	}

	plugin.EnterFailedState()
	_, wrapErr := client.Wrap(ctx, secret)
	_, unwrapErr := client.Unwrap(ctx, first)
	for _, err := range []error{wrapErr, unwrapErr} {
		if !errors.Is(err, fault.Unavailable) || !strings.Contains(err.Error(), "key disabled") {
			t.Errorf("with a failed plugin: %v", err)
		}
	}

	plugin.CleanUp()
	mock.NewBase64Plugin(t, socket)
	if key, err := client.Unwrap(ctx, first); err != nil || !bytes.Equal(key, secret) {
		t.Errorf("after a restart: %q, %v", key, err)
	}
}

// The envelope encryption of kube-apiserver stores objects with Tarn's provider, and reads
// them after rotations.
func TestProvider(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	keyFile, socket := filepath.Join(dir, "keys"), filepath.Join(dir, "kms.sock")
	_, err := provider.Rotate(ctx, keyFile)
	must(t, err)
	server, err := provider.NewServer(keyFile, logrus.New())
	must(t, err)
	listener, err := net.Listen("unix", socket)
	must(t, err)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	defer func() { server.Stop(); must(t, <-served) }()
	service, err := kmsv2.NewGRPCService(ctx, "unix://"+socket, "tarn", time.Minute)
	must(t, err)

	name := value.DefaultContext("/registry/secrets/default/a")
	var stored [][]byte
	for round := range 3 {
		id, err := provider.Rotate(ctx, keyFile)
		must(t, err)
		if s, err := service.Status(ctx); err != nil || s.Healthz != "ok" || s.Version != "v2" || s.KeyID != id {
			t.Fatalf("the status is %+v, %v; want the key %s", s, err, id)
		}
		transformer, object, cacheKey, err := kmsv2.GenerateTransformer(ctx, "uid", service, true)
		must(t, err)
		// A new envelope has an empty cache, so it must call Decrypt for older objects.
		envelope := kmsv2.NewEnvelopeTransformer(service, "tarn", func() (kmsv2.State, error) {
			return kmsv2.State{
				Transformer: transformer, CacheKey: cacheKey, ExpirationTimestamp: time.Now().Add(time.Hour),
				EncryptedObjectKeyID:                  object.KeyID,
				EncryptedObjectEncryptedDEKSource:     object.EncryptedDEKSource,
				EncryptedObjectAnnotations:            object.Annotations,
				EncryptedObjectEncryptedDEKSourceType: object.EncryptedDEKSourceType,
			}, nil
		}, "server")
		data, err := envelope.TransformToStorage(ctx, secret, name)
		must(t, err)
		stored = append(stored, data)
		for i, data := range stored {
			plain, stale, err := envelope.TransformFromStorage(ctx, data, name)
			if err != nil || !bytes.Equal(plain, secret) || stale != (i < round) {
				t.Errorf("object %d in round %d: %q, stale %t, %v", i, round, plain, stale, err)
			}
		}
	}
}
