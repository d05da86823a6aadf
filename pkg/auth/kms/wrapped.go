package kms

import (
	"fmt"
	"regexp"
	"strings"
)

// The KMS v2 API defines these limits in bytes.
const (
	maxKeyID       = 1024
	maxCiphertext  = 1024
	maxAnnotations = 32 << 10
	maxDomain      = 253
)

const label = `[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?`

var domain = regexp.MustCompile(`^` + label + `(\.` + label + `)+$`)

// Wrapped is an encrypted key. The plugin needs all three fields unchanged to decrypt it.
type Wrapped struct {
	KeyID       string
	Ciphertext  []byte
	Annotations map[string][]byte
}

func (w Wrapped) validate() error {
	if err := checkSize("key ID", len(w.KeyID), maxKeyID); err != nil {
		return err
	}
	if err := checkSize("ciphertext", len(w.Ciphertext), maxCiphertext); err != nil {
		return err
	}
	total := 0
	for key, value := range w.Annotations {
		if name := strings.TrimSuffix(key, "."); len(name) > maxDomain || !domain.MatchString(name) {
			return fmt.Errorf("the annotation key %.100q is not a domain name", key)
		}
		total += len(key) + len(value)
	}
	if total > maxAnnotations {
		return fmt.Errorf("the annotations have %d bytes, and the limit is %d", total, maxAnnotations)
	}
	return nil
}

func checkSize(what string, size, limit int) error {
	switch {
	case size == 0:
		return fmt.Errorf("the %s is empty", what)
	case size > limit:
		return fmt.Errorf("the %s has %d bytes, and the limit is %d", what, size, limit)
	}
	return nil
}
