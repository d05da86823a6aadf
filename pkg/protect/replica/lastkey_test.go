package replica_test

// keepsLoadedKeyWithoutKMS runs a round that brings a new key to a former active host whose KMS is down.
func (h *host) keepsLoadedKeyWithoutKMS(name string) {
	h.t.Helper()
	h.hasNoKMS.Store(true)
	defer h.hasNoKMS.Store(false)
	wantError(h.t, h.other.pool.Sync(h.t.Context()), "may be the last copy")
	states, err := h.KeyStates(h.t.Context(), h.parent)
	if h.must(err); !states[h.child(name)].Loaded {
		h.t.Fatalf("the key of %s is unloaded", name)
	}
}
