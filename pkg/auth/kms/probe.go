package kms

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

const (
	// probeInterval is how long a successful decryption shows that the plugin has a key. An old
	// key can be removed without a change of the current key ID, so the result must expire.
	probeInterval = 10 * time.Minute
	// probeSamples is how many ciphertexts of a key ID the plugin must refuse before the ID counts
	// as refused. One damaged ciphertext then does not discredit the others.
	probeSamples = 3
)

// keyState is the last known answer of the plugin for one key ID.
type keyState struct {
	// decrypted is the time of the last successful decryption, and current is the plugin's current
	// key ID at that time.
	decrypted time.Time
	current   string
	refusal   error
}

// Probe checks that the plugin still has the keys that wrap the given keys, and stores the results
// for Refusal. It normally sends one request for each key ID, and none for an ID that has worked
// recently. An unavailable plugin changes no result.
func (c *Client) Probe(ctx context.Context, keys []Wrapped) {
	if c.Status().Err != nil {
		return
	}
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.probed = c.status.KeyID
	}()
	samples := map[string][]Wrapped{}
	for _, w := range keys {
		list := samples[w.KeyID]
		if len(list) < probeSamples && !slices.ContainsFunc(list, func(have Wrapped) bool { return slices.Equal(have.Ciphertext, w.Ciphertext) }) {
			samples[w.KeyID] = append(list, w)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(samples)) {
		if c.hasWorkedRecently(id) {
			continue
		}
		err := c.unwrapAny(ctx, samples[id])
		if errors.Is(err, fault.Unavailable) {
			return
		}
		if err != nil {
			c.mu.Lock()
			c.keys[id] = keyState{refusal: err}
			c.mu.Unlock()
		}
	}
}

// unwrapAny returns nil as soon as the plugin decrypts one of the keys.
func (c *Client) unwrapAny(ctx context.Context, keys []Wrapped) (err error) {
	for _, w := range keys {
		var key []byte
		key, err = c.Unwrap(ctx, w)
		clear(key)
		if fault.Kind(err) != fault.Precondition {
			break
		}
	}
	return err
}

func (c *Client) hasWorkedRecently(keyID string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.keys[keyID]
	return k.current == c.status.KeyID && time.Since(k.decrypted) < probeInterval
}

func (c *Client) recordDecryption(keyID string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.keys[keyID] = keyState{decrypted: time.Now(), current: c.status.KeyID}
}

// Refusal returns the plugin's error if Probe found that the plugin refuses a key ID. It returns
// nil again after any successful decryption with that ID. Refusal does not call the plugin.
func (c *Client) Refusal(keyID string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.keys[keyID].refusal
}

// NeedsProbe reports whether the plugin is healthy and has changed its key ID since the last Probe.
func (c *Client) NeedsProbe() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.status.Err == nil && c.status.KeyID != c.probed
}
