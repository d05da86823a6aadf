package kube

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// requestTimeout limits one request, including reading the response.
	requestTimeout = 10 * time.Second
	// pingInterval is how long a connection can be silent before a ping, and how long the ping can take.
	// A request that times out does not close an HTTP/2 connection.
	pingInterval = 15 * time.Second
	// maxResponseBytes limits the size of a response. Every Kubernetes object fits, because etcd
	// limits objects to 1.5 MiB.
	maxResponseBytes = 4 << 20
)

var errTooLarge = errors.New("the response exceeds 4 MiB")

// MergePatch is the content type of a JSON merge patch (RFC 7386).
const MergePatch = "application/merge-patch+json"

// Error is an API response with a status other than 2xx.
type Error struct {
	// Code is the HTTP status code.
	Code int
	// Message is the server's error message.
	Message string
	// Causes lists the reasons in the status details, such as NamespaceTerminating.
	Causes []string

	retryAfter string
}

func (e *Error) Error() string {
	return fmt.Sprintf("the API server returned %d: %s", e.Code, e.Message)
}

// StatusCode returns the HTTP status code if err is an *Error, and 0 otherwise.
func StatusCode(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return 0
}

// Client sends requests to the API server. It is safe for concurrent use.
type Client struct {
	account *Account
	agent   string

	mu        sync.Mutex
	authority string // the CA certificates that transport trusts
	transport *http.Transport
}

// NewClient returns a client that connects on first use and sends agent as its User-Agent.
func NewClient(a *Account, agent string) *Client { return &Client{account: a, agent: agent} }

// Close closes the connections that are idle.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transport != nil {
		c.transport.CloseIdleConnections()
	}
}

// Get reads the object at a path.
func (c *Client) Get(ctx context.Context, path string, into any) error {
	return c.do(ctx, http.MethodGet, path, "", nil, into)
}

// Create creates an object in the collection at path.
func (c *Client) Create(ctx context.Context, path string, object, into any) error {
	return c.do(ctx, http.MethodPost, path, "application/json", object, into)
}

// Patch changes fields of the object at a path.
func (c *Client) Patch(ctx context.Context, path string, fields, into any) error {
	return c.do(ctx, http.MethodPatch, path, MergePatch, fields, into)
}

// send sends a request once, authenticated with the service account's current token. It decodes the
// response into the last argument, unless that argument is nil. A status other than 2xx is
// returned as an *Error.
func (c *Client) send(ctx context.Context, method, path, contentType string, body, into any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := c.open(ctx, method, path, contentType, body)
	if err != nil {
		return err
	}
	defer response.Close() //nolint:errcheck // the body is only read
	raw, err := io.ReadAll(io.LimitReader(response, maxResponseBytes+1))
	switch {
	case err != nil, into == nil:
	case len(raw) > maxResponseBytes:
		err = errTooLarge
	default:
		err = json.Unmarshal(raw, into)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil
}

// open sends a request, and returns the body of a response with the status 2xx.
func (c *Client) open(ctx context.Context, method, path, contentType string, body any) (io.ReadCloser, error) {
	transport, err := c.currentTransport()
	if err != nil {
		return nil, err
	}
	token, err := c.account.read(c.account.tokenFile)
	if err != nil {
		return nil, err
	}
	var content io.Reader
	if body != nil {
		raw, err := json.Marshal(body)
		if err != nil {
			return nil, err
		}
		content = bytes.NewReader(raw)
	}
	request, err := http.NewRequestWithContext(ctx, method, "https://"+c.account.address+path, content)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Accept", "application/json")
	request.Header.Set("User-Agent", c.agent)
	if contentType != "" {
		request.Header.Set("Content-Type", contentType)
	}
	// Use the transport directly. An http.Client would follow redirects, which could leak the
	// bearer token.
	resp, err := transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, path, err)
	}
	if resp.StatusCode/100 == 2 {
		return resp.Body, nil
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", method, path, err)
	}
	return nil, parseError(resp, raw)
}

// parseError converts the Status object of a failed response to an *Error.
func parseError(resp *http.Response, raw []byte) error {
	var status struct {
		Message string `json:"message"`
		Details struct {
			Causes []struct {
				Reason string `json:"reason"`
			} `json:"causes"`
		} `json:"details"`
	}
	e := &Error{Code: resp.StatusCode, Message: http.StatusText(resp.StatusCode), retryAfter: resp.Header.Get("Retry-After")}
	if json.Unmarshal(raw, &status) == nil && status.Message != "" {
		e.Message = status.Message
		for _, c := range status.Details.Causes {
			e.Causes = append(e.Causes, c.Reason)
		}
	}
	return e
}

// currentTransport returns a transport that trusts the account's CA. It creates a new
// transport when the CA has been rotated.
func (c *Client) currentTransport() (*http.Transport, error) {
	authority, err := c.account.read(c.account.caFile)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.transport != nil && authority == c.authority {
		return c.transport, nil
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM([]byte(authority)) {
		return nil, errors.New("the service account's ca.crt contains no certificate")
	}
	if c.transport != nil {
		c.transport.CloseIdleConnections()
	}
	c.authority = authority
	c.transport = &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: trusted, MinVersion: tls.VersionTLS12},
		ForceAttemptHTTP2:   true,
		MaxIdleConnsPerHost: 1,
		IdleConnTimeout:     time.Minute,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingInterval, WriteByteTimeout: pingInterval},
		// net/http continues to connect after the request has ended.
		DialContext:         (&net.Dialer{Timeout: requestTimeout}).DialContext,
		TLSHandshakeTimeout: requestTimeout,
	}
	return c.transport, nil
}
