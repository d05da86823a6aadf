package kms

import (
	"context"
	"errors"
	"fmt"
	"time"

	api "k8s.io/kms/apis/v2"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// These intervals are those of kube-apiserver.
const (
	healthyInterval   = time.Minute
	unhealthyInterval = 10 * time.Second
	// statusLifetime is how long Wrap relies on a healthy status before it requests a new one.
	statusLifetime = 3 * time.Minute
)

// ErrNoStatus is the Err of a Status before the first request has ended.
var ErrNoStatus = errors.New("the plugin has not answered yet")

// Status is the last known state of a plugin.
type Status struct {
	Name string
	// KeyID is the current key according to the last good status. Key IDs are not secret.
	KeyID string
	// Err is the reason why the plugin is unhealthy, or nil.
	Err error
	// LastGood is the time of the last good status, or zero.
	LastGood time.Time
}

// Status returns the cached state without calling the plugin.
func (c *Client) Status() Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status
}

// Refresh requests the plugin's status and returns the new state. It also returns an error
// of the kind fault.Unavailable if the plugin is unhealthy.
func (c *Client) Refresh(ctx context.Context) (Status, error) {
	_, err := c.refresh(ctx)
	s := c.Status()
	if err != nil {
		return s, c.unavailable("use", s.KeyID, err)
	}
	return s, nil
}

func (c *Client) refresh(ctx context.Context) (keyID string, err error) {
	answer, err := call(ctx, c, "Status", func(ctx context.Context) (*api.StatusResponse, error) {
		return c.plugin.Status(ctx, &api.StatusRequest{})
	})
	if err == nil {
		err = c.accept(answer)
	}
	if err != nil {
		c.recordFailure(ctx, err)
		return "", err
	}
	return answer.KeyId, nil
}

// accept validates a status and records it as the last good one.
func (c *Client) accept(answer *api.StatusResponse) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case answer.Healthz != "ok":
		return fmt.Errorf("the plugin is unhealthy (healthz %.500q)", answer.Healthz)
	case answer.Version != "v2" && answer.Version != "v2beta1":
		return fmt.Errorf("the plugin reports the API version %.50q instead of v2", answer.Version)
	case c.version != "" && c.version != answer.Version:
		return fmt.Errorf("the plugin changed its API version from %s to %s without a restart", c.version, answer.Version)
	}
	if err := checkSize("key ID", len(answer.KeyId), maxKeyID); err != nil {
		return fmt.Errorf("the answer to Status is invalid: %w", err)
	}
	c.version = answer.Version
	c.status = Status{Name: c.Name(), KeyID: answer.KeyId, LastGood: time.Now()}
	return nil
}

// recordFailure marks the plugin as unhealthy. It does nothing if ctx has ended, because the
// plugin is then not to blame.
func (c *Client) recordFailure(ctx context.Context, err error) {
	if retry.Ended(ctx) != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.status.Err = err
}

// Run polls the plugin's status until ctx is canceled, and logs each change.
func (c *Client) Run(ctx context.Context) {
	var logged Status
	for {
		// Wake up at the short interval even while the plugin is healthy. Wrap or Unwrap can record
		// a failure at any time, and the loop must notice it soon.
		if s := c.Status(); s.Err != nil || time.Since(s.LastGood) >= healthyInterval {
			s, s.Err = c.Refresh(ctx)
			if ctx.Err() == nil {
				c.logChange(logged, s)
			}
			logged = s
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(unhealthyInterval):
		}
	}
}

func (c *Client) logChange(before, now Status) {
	if c.config.Log == nil || before.KeyID == now.KeyID && fmt.Sprint(before.Err) == fmt.Sprint(now.Err) {
		return
	}
	log := c.config.Log.WithField("kms", now.Name)
	if now.Err != nil {
		log.WithError(now.Err).Warn("KMS is unavailable")
		return
	}
	log.WithField("key_id", now.KeyID).Info("KMS is ready")
}
