// Package kms wraps and unwraps keys with a Kubernetes KMS v2 plugin. The client follows the
// rules of kube-apiserver, so that every plugin for Kubernetes also works with Tarn.
package kms

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
	"uuid"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	api "k8s.io/kms/apis/v2"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// DefaultTimeout is the default time limit for one call to a plugin.
const DefaultTimeout = 3 * time.Second

var (
	errNoAnswer = errors.New("the plugin does not answer")
	errKeyID    = errors.New("the plugin's key ID is not stable")
)

// Config describes one plugin.
type Config struct {
	Name string
	// Socket is the path of the plugin's unix socket.
	Socket string
	// Timeout limits each call. Zero means DefaultTimeout.
	Timeout time.Duration
	// Log receives the poller's messages. It may be nil.
	Log logrus.FieldLogger
}

// Client calls one plugin. It is safe for concurrent use, with or without Run.
type Client struct {
	config Config
	conn   *grpc.ClientConn
	plugin api.KeyManagementServiceClient

	mu     sync.Mutex
	status Status
	// version is the API version that the plugin reported first on the current connection.
	version string
	// dialErr is the result of the last attempt to connect.
	dialErr error
	// keys holds the plugin's last answer for each key ID.
	keys map[string]keyState
	// probed is the current key ID at the end of the last Probe.
	probed string
}

// New returns a client. The client connects on its first call and whenever the plugin restarts.
func New(config Config) (*Client, error) {
	config.Timeout = cmp.Or(config.Timeout, DefaultTimeout)
	c := &Client{config: config, keys: map[string]keyState{}, status: Status{Name: config.Name, Err: ErrNoStatus}}
	// Reconnect quickly, so that a call reaches a restarted plugin before the call times out. By
	// default, gRPC waits up to two minutes between attempts.
	delay := min(config.Timeout/4, time.Second)
	conn, err := grpc.NewClient("passthrough:///localhost",
		grpc.WithContextDialer(c.dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: delay / 16, Multiplier: 2, MaxDelay: delay},
			MinConnectTimeout: config.Timeout,
		}))
	if err != nil {
		return nil, fmt.Errorf("cannot create the client of KMS %q: %w", config.Name, err)
	}
	c.conn, c.plugin = conn, api.NewKeyManagementServiceClient(conn)
	return c, nil
}

func (c *Client) dial(ctx context.Context, _ string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", c.config.Socket)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.version, c.dialErr = "", errors.Unwrap(err) // the outer error only repeats the path
	return conn, err
}

// Name returns the configured name of the KMS.
func (c *Client) Name() string { return c.config.Name }

// Close closes the connection.
func (c *Client) Close() error { return c.conn.Close() }

// Wrap encrypts a key and verifies that the plugin decrypts the result to the same key. All
// errors are of the kind fault.Unavailable.
func (c *Client) Wrap(ctx context.Context, key []byte) (Wrapped, error) {
	w, err := c.wrap(ctx, key)
	if err != nil {
		c.recordFailure(ctx, err)
		return Wrapped{}, c.unavailable("wrap a key with", c.Status().KeyID, err)
	}
	return w, nil
}

func (c *Client) wrap(ctx context.Context, key []byte) (Wrapped, error) {
	if s := c.Status(); time.Since(s.LastGood) <= statusLifetime {
		// Try the cached key ID first. If the KMS has rotated its key, continue below with a fresh
		// status.
		if w, err := c.wrapWith(ctx, key, s.KeyID); !errors.Is(err, errKeyID) {
			return w, err
		}
	}
	keyID, err := c.refresh(ctx)
	if err != nil {
		return Wrapped{}, err
	}
	return c.wrapWith(ctx, key, keyID)
}

// wrapWith wraps a key, and discards the result unless the plugin used the given key ID.
func (c *Client) wrapWith(ctx context.Context, key []byte, keyID string) (Wrapped, error) {
	answer, err := call(ctx, c, "Encrypt", func(ctx context.Context) (*api.EncryptResponse, error) {
		return c.plugin.Encrypt(ctx, &api.EncryptRequest{Plaintext: key, Uid: uuid.New().String()})
	})
	if err != nil {
		return Wrapped{}, cmp.Or(c.diagnose(ctx, err), err)
	}
	w := Wrapped{KeyID: answer.KeyId, Ciphertext: answer.Ciphertext, Annotations: answer.Annotations}
	if err := w.validate(); err != nil {
		return Wrapped{}, fmt.Errorf("the answer to Encrypt is invalid: %w", err)
	}
	if w.KeyID != keyID {
		return Wrapped{}, fmt.Errorf("%w: Status reported %q, but Encrypt used %q", errKeyID, keyID, w.KeyID)
	}
	plain, err := c.decrypt(ctx, w)
	if err != nil {
		return Wrapped{}, cmp.Or(c.diagnose(ctx, err), err)
	}
	defer clear(plain)
	if subtle.ConstantTimeCompare(plain, key) != 1 {
		return Wrapped{}, errors.New("the plugin's Decrypt returned a different key than Encrypt received")
	}
	return w, nil
}

// Unwrap decrypts a key. It calls the plugin even if the last status was unhealthy. The error
// is of the kind fault.Precondition if a healthy plugin refuses the key, and fault.Unavailable
// otherwise.
func (c *Client) Unwrap(ctx context.Context, w Wrapped) ([]byte, error) {
	key, err := c.decrypt(ctx, w)
	if err == nil {
		return key, nil
	}
	if outage := c.diagnose(ctx, err); outage != nil {
		return nil, c.unavailable("unwrap a key with", w.KeyID, outage)
	}
	return nil, fault.New(fault.Precondition, "cannot unwrap a key with KMS %q (key ID %q): %w: check that the plugin at %s is the right one and still has this key",
		c.Name(), w.KeyID, err, c.config.Socket)
}

func (c *Client) decrypt(ctx context.Context, w Wrapped) ([]byte, error) {
	answer, err := call(ctx, c, "Decrypt", func(ctx context.Context) (*api.DecryptResponse, error) {
		return c.plugin.Decrypt(ctx, &api.DecryptRequest{Ciphertext: w.Ciphertext, KeyId: w.KeyID, Annotations: w.Annotations, Uid: uuid.New().String()})
	})
	if err == nil {
		c.recordDecryption(w.KeyID)
	}
	return answer.GetPlaintext(), err
}

// diagnose checks whether a call failed because the plugin is unavailable, and returns the
// cause if so. It returns nil if the plugin is healthy and refused only this request.
func (c *Client) diagnose(ctx context.Context, failure error) error {
	if errors.Is(failure, errNoAnswer) {
		c.recordFailure(ctx, failure)
		return failure
	}
	if _, err := c.refresh(ctx); err != nil {
		return fmt.Errorf("%w, and %w", failure, err)
	}
	if errors.Is(failure, fault.Unavailable) {
		return failure
	}
	return nil
}

func (c *Client) unavailable(action, keyID string, cause error) error {
	name := fmt.Sprintf("KMS %q", c.Name())
	if keyID != "" {
		name += fmt.Sprintf(" (key ID %q)", keyID)
	}
	return fault.New(fault.Unavailable, "cannot %s %s: %w: check the plugin at %s", action, name, cause, c.config.Socket)
}

// call sends a request within the timeout. The error carries no gRPC status, so that a
// plugin's code never becomes the code of a CSI call.
func call[T any](ctx context.Context, c *Client, method string, send func(context.Context) (*T, error)) (*T, error) {
	limited, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	answer, err := send(limited)
	if status.Code(err) == codes.Unavailable {
		answer, err = send(limited) // the plugin may have restarted during the call
	}
	switch s := status.Convert(err); {
	case err == nil:
		return answer, nil
	case retry.Ended(ctx) != nil:
		return nil, fmt.Errorf("%w: %w", errNoAnswer, retry.Ended(ctx))
	case retry.Ended(limited) != nil:
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.dialErr != nil {
			return nil, fmt.Errorf("%w (%w)", errNoAnswer, c.dialErr)
		}
		return nil, fmt.Errorf("%w %s within %s", errNoAnswer, method, c.config.Timeout)
	case s.Code() == codes.Unavailable || s.Code() == codes.DeadlineExceeded:
		return nil, fault.New(fault.Unavailable, "%s failed with %.500q", method, s.Message())
	default:
		return nil, fmt.Errorf("%s failed with %.500q", method, s.Message())
	}
}
