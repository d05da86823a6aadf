package chap

import "crypto/ed25519"

// SigningKey derives the key service's private TLS key from the master key. Node keys are
// derived in the same way, from node names. No node name contains a slash, so the seed used
// here differs from every node's key.
func (k Key) SigningKey() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(mac(k, "tarn/key-service"))
}
