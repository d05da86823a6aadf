// Package fakekms is a KMS v2 plugin on a unix socket that misbehaves on request. It fails the
// test if a client breaks the rules of the API.
package fakekms

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	api "k8s.io/kms/apis/v2"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
)

// Behavior selects the plugin's faults. The zero value is a correct plugin.
type Behavior struct {
	// Healthz replaces "ok" in the status, and makes Encrypt and Decrypt fail.
	Healthz string
	// Version replaces "v2" in the status.
	Version string
	// FlapKeyID changes the key ID before every call.
	FlapKeyID bool
	// LongKeyID and LongCiphertext exceed the API's limits by one byte.
	LongKeyID, LongCiphertext bool
	// Annotations replace the default annotation in the answers to Encrypt.
	Annotations map[string][]byte
	// WrongPlaintext makes Decrypt return a different key of the same length.
	WrongPlaintext bool
	// Hang blocks each call until the client gives up.
	Hang bool
}

// Plugin is a running plugin. Its ciphertexts are random tokens, so no other plugin can
// decrypt them.
type Plugin struct {
	// Socket is the path of the socket.
	Socket string

	t    testing.TB
	stop func()

	mu         sync.Mutex
	behavior   Behavior
	generation int
	issued     map[string]entry
	plaintexts [][]byte
	calls      map[string]int
	uids       map[string]bool
}

type entry struct {
	answer    *api.EncryptResponse
	plaintext []byte
}

// Start starts a plugin on a temporary socket. The plugin stops when the test ends.
func Start(t testing.TB) *Plugin {
	t.Helper()
	dir, err := os.MkdirTemp("", "kms") // t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return StartAt(t, path.Join(dir, "kms.sock"))
}

// StartAt starts a plugin on the given socket.
func StartAt(t testing.TB, socket string) *Plugin {
	t.Helper()
	p := &Plugin{Socket: socket, t: t, stop: func() {}, generation: 1, issued: map[string]entry{}, calls: map[string]int{}, uids: map[string]bool{}}
	p.Restart()
	t.Cleanup(p.Stop)
	return p
}

// Endpoint returns the socket in the form unix:///PATH.
func (p *Plugin) Endpoint() string { return "unix://" + p.Socket }

// Client returns a client of the plugin, which is closed when the test ends.
func (p *Plugin) Client(t testing.TB, name string, timeout time.Duration) *kms.Client {
	t.Helper()
	c, err := kms.New(kms.Config{Name: name, Socket: p.Socket, Timeout: timeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() }) //nolint:errcheck // the code under test may have closed the client
	return c
}

// Stop closes all connections and removes the socket.
func (p *Plugin) Stop() { p.stop() }

// Restart stops the plugin if it runs, and starts it with the same keys and behavior.
func (p *Plugin) Restart() {
	p.Stop()
	listener, err := net.Listen("unix", p.Socket)
	if err != nil {
		p.t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(p.intercept), grpc.WaitForHandlers(true))
	api.RegisterKeyManagementServiceServer(server, service{Plugin: p})
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := server.Serve(listener); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			p.t.Error(err)
		}
	})
	p.stop = func() { server.Stop(); serving.Wait() }
}

// Set changes the behavior of future calls.
func (p *Plugin) Set(b Behavior) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.behavior = b
}

// Rotate switches to a new key. The old keys still decrypt.
func (p *Plugin) Rotate() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.generation++
}

// Replace switches to a new key and destroys the old keys.
func (p *Plugin) Replace() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.generation++
	clear(p.issued)
}

// KeyID returns the ID of the current key: "key-1", "key-2" and so on.
func (p *Plugin) KeyID() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keyID()
}

func (p *Plugin) keyID() string {
	if p.behavior.LongKeyID {
		return strings.Repeat("k", 1025)
	}
	return fmt.Sprint("key-", p.generation)
}

// Plaintexts returns everything that Encrypt has received, in order.
func (p *Plugin) Plaintexts() [][]byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.plaintexts)
}

// Calls returns the number of calls of "Status", "Encrypt" or "Decrypt".
func (p *Plugin) Calls(method string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[method]
}

// intercept checks and counts a request, then runs its handler with the mutex held.
func (p *Plugin) intercept(ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if got := metadata.ValueFromIncomingContext(ctx, ":authority"); !slices.Equal(got, []string{"localhost"}) {
		p.t.Errorf("the authority of a KMS request is %q, want localhost", got)
	}
	p.mu.Lock()
	p.calls[path.Base(info.FullMethod)]++
	if p.behavior.Hang {
		p.mu.Unlock()
		<-ctx.Done()
		return nil, ctx.Err()
	}
	defer p.mu.Unlock()
	if p.behavior.FlapKeyID {
		p.generation++
	}
	if r, ok := request.(interface{ GetUid() string }); ok {
		if r.GetUid() == "" || p.uids[r.GetUid()] {
			p.t.Errorf("the uid %q of a KMS request is empty or reused", r.GetUid())
		}
		p.uids[r.GetUid()] = true
		if p.behavior.Healthz != "" {
			return nil, errors.New("backend failure")
		}
	}
	return handler(ctx, request)
}

type service struct {
	api.UnimplementedKeyManagementServiceServer
	*Plugin
}

func (s service) Status(context.Context, *api.StatusRequest) (*api.StatusResponse, error) {
	return &api.StatusResponse{Version: cmp.Or(s.behavior.Version, "v2"), Healthz: cmp.Or(s.behavior.Healthz, "ok"), KeyId: s.keyID()}, nil
}

func (s service) Encrypt(_ context.Context, r *api.EncryptRequest) (*api.EncryptResponse, error) {
	// The bytes 0 and 255 reveal code that stores the answer as text.
	answer := &api.EncryptResponse{KeyId: s.keyID(), Ciphertext: []byte("\x00\xff" + rand.Text()), Annotations: s.behavior.Annotations}
	if answer.Annotations == nil {
		answer.Annotations = map[string][]byte{"fake.example.com": {0, 255, '\n'}}
	}
	if s.behavior.LongCiphertext {
		answer.Ciphertext = append(answer.Ciphertext, make([]byte, 1025-len(answer.Ciphertext))...)
	}
	s.plaintexts = append(s.plaintexts, r.Plaintext)
	s.issued[string(answer.Ciphertext)] = entry{answer, r.Plaintext}
	return answer, nil
}

func (s service) Decrypt(_ context.Context, r *api.DecryptRequest) (*api.DecryptResponse, error) {
	e, ok := s.issued[string(r.Ciphertext)]
	if !ok || r.KeyId != e.answer.KeyId || !maps.EqualFunc(r.Annotations, e.answer.Annotations, bytes.Equal) {
		return nil, errors.New("unknown key or ciphertext")
	}
	plaintext := slices.Clone(e.plaintext)
	if s.behavior.WrongPlaintext {
		plaintext[0]++
	}
	return &api.DecryptResponse{Plaintext: plaintext}, nil
}
