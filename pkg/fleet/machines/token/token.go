// Package token defines the text that invites one machine. It authenticates both ends of a TLS connection:
// the machine's key derives from its secret, and it pins the CA of the caller.
package token

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
)

const prefix = "tarn-"

var encoding = base32.NewEncoding("0123456789abcdefghjkmnpqrstvwxyz").WithPadding(base32.NoPadding)

// Token is an invitation. The holder of the CA stores only its ID.
type Token struct {
	Secret [16]byte
	CA     [16]byte
	// Expires is in Unix seconds.
	Expires int64
	// Port is where the machine waits for the holder.
	Port uint16
}

// New returns a token with a random secret.
func New(ca *x509.Certificate, expires time.Time, port uint16) Token {
	return Token{Secret: digest([]byte(rand.Text())), CA: digest(ca.Raw), Expires: expires.Unix(), Port: port}
}

func digest(data []byte) [16]byte {
	sum := sha256.Sum256(data)
	return [16]byte(sum[:])
}

// Text returns the token with a checksum.
func (t Token) Text() string {
	order := binary.BigEndian
	data := order.AppendUint16(order.AppendUint64(slices.Concat(t.Secret[:], t.CA[:]), uint64(t.Expires)), t.Port)
	return prefix + encoding.EncodeToString(order.AppendUint32(data, crc32.ChecksumIEEE(data)))
}

// Parse is the reverse of Text. It ignores case, white space and quotes. Errors never quote the input.
func Parse(text string) (t Token, err error) {
	text = strings.Trim(strings.ToLower(strings.Join(strings.Fields(text), "")), "\"'`\ufeff")
	body, found := strings.CutPrefix(text, prefix)
	if !found {
		return t, errors.New("the input is not a token: pass the output of `tarn machines invite NAME`")
	}
	data, err := encoding.DecodeString(body)
	if err == nil {
		_, err = binary.Decode(data, binary.BigEndian, &t)
	}
	if err != nil || t.Text() != text {
		return Token{}, errors.New("the token is mistyped or incomplete: copy it again")
	}
	return t, nil
}

func (t Token) key() ed25519.PrivateKey {
	seed := sha256.Sum256(t.Secret[:])
	return ed25519.NewKeyFromSeed(seed[:])
}

// ID returns the token's public key.
func (t Token) ID() string { return hex.EncodeToString(t.key().Public().(ed25519.PublicKey)) }

// IDOf returns the ID of the token that a server has, or "" for a server without a token.
func IDOf(leaf *x509.Certificate) string {
	public, _ := leaf.PublicKey.(ed25519.PublicKey)
	return hex.EncodeToString(public)
}

// Pins reports whether the token is from a CA, which is given in DER form.
func (t Token) Pins(ca []byte) bool { return digest(ca) == t.CA }

// Server returns a configuration that accepts only a holder of the token's CA. It does not depend on the clock.
func (t Token) Server() (*tls.Config, error) {
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	leaf, err := x509.CreateCertificate(rand.Reader, template, template, t.key().Public(), t.key())
	return &tls.Config{
		MinVersion: tls.VersionTLS13, ClientAuth: tls.RequireAnyClientCert,
		Certificates: []tls.Certificate{{Certificate: [][]byte{leaf}, PrivateKey: t.key()}},
		VerifyConnection: func(c tls.ConnectionState) error {
			chain := c.PeerCertificates
			if caller, _ := certs.SubjectOf(chain[0]); caller.Role != certs.Holder || len(chain) != 2 || !t.Pins(chain[1].Raw) {
				return errors.New("the caller does not hold the token's CA")
			}
			return chain[0].CheckSignatureFrom(chain[1])
		},
	}, err
}
