package chap

import "encoding/hex"

// Fingerprint returns a short value that identifies the key without revealing it. Node keys
// are derived in the same way, from node names. The text used here is not a valid node name,
// so a fingerprint never exposes part of a node's key.
func (k Key) Fingerprint() string { return hex.EncodeToString(mac(k, "tarn key fingerprint")[:8]) }
