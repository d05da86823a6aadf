package certs

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"errors"
)

// proofDigest keeps a proof from being valid as the signature of a TLS handshake.
func proofDigest(challenge string) []byte {
	sum := sha256.Sum256([]byte("tarn proof\x00" + challenge))
	return sum[:]
}

// Prove returns a signature for IsProven.
func (k Key) Prove(challenge string) ([]byte, error) {
	parsed, err := x509.ParsePKCS8PrivateKey(k.Private)
	private, isECDSA := parsed.(*ecdsa.PrivateKey)
	if !isECDSA {
		return nil, errors.Join(errors.New("cannot read this machine's private key"), err)
	}
	return ecdsa.SignASN1(rand.Reader, private, proofDigest(challenge))
}

// IsProven reports whether the owner of a public key has answered the challenge.
func IsProven(publicKey []byte, challenge string, proof []byte) bool {
	parsed, err := x509.ParsePKIXPublicKey(publicKey)
	public, isECDSA := parsed.(*ecdsa.PublicKey)
	return err == nil && isECDSA && ecdsa.VerifyASN1(public, proofDigest(challenge), proof)
}
