package token

import (
	"crypto/tls"
	"crypto/x509"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func sample(seed byte) Token {
	source := rand.NewChaCha8([32]byte{seed})
	t := Token{Expires: int64(source.Uint64()), Port: uint16(source.Uint64())}
	source.Read(t.Secret[:])
	source.Read(t.CA[:])
	return t
}

func TestParseAcceptsPastedForms(t *testing.T) {
	for seed := range byte(70) {
		text := sample(seed).Text()
		for _, form := range []string{text, text + "\r\n", "\ufeff" + text, `"` + text + `"`, strings.ToUpper(text), text[:seed] + "\n  " + text[seed:]} {
			if got, err := Parse(form); err != nil || got != sample(seed) {
				t.Fatalf("%q: %v, %v", form, got, err)
			}
		}
	}
}

func TestParseDetectsEachTypo(t *testing.T) {
	for seed := range byte(5) {
		text := sample(seed).Text()
		for i := 1; i < len(text); i++ {
			typos := []string{text[:i], text[i:], text[:i] + text[i+1:], text[:i-1] + text[i:i+1] + text[i-1:i] + text[i+1:]}
			for _, c := range "0123456789abcdefghijklmnopqrstuvwxyz" {
				typos = append(typos, text[:i]+string(c)+text[i+1:], text[:i+1]+string(c)+text[i+1:])
			}
			for _, typo := range typos {
				if _, err := Parse(typo); typo != text && (err == nil || strings.Contains(err.Error(), text[5:15])) {
					t.Fatalf("%s for %s: %v", typo, text, err)
				}
			}
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(sample(0).Text())
	f.Add(sample(0).Text()[:75] + "0000")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Parse(text)
		if err != nil && got != (Token{}) || err == nil && !strings.Contains(strings.ToLower(strings.Join(strings.Fields(text), "")), got.Text()) {
			t.Fatalf("%q: %v, %v", text, got, err)
		}
	})
}

func TestServerAcceptsOnlyAHolderOfItsCA(t *testing.T) {
	ca, other := must(certs.NewAuthority()), must(certs.NewAuthority())
	leaf := func(ca *certs.Authority, role string) *x509.Certificate {
		return must(x509.ParseCertificate(must(ca.Issue(certs.Subject{Role: role, Name: "a"}, must(certs.NewKey()).Public, nil))))
	}
	server := must(New(ca.Certificate(), time.Now(), 1).Server())
	for name, chain := range map[string][]*x509.Certificate{
		"holder":       {leaf(ca, certs.Holder), ca.Certificate()},
		"router":       {leaf(ca, certs.Router), ca.Certificate()},
		"no CA":        {leaf(ca, certs.Holder)},
		"other CA":     {leaf(other, certs.Holder), other.Certificate()},
		"other issuer": {leaf(other, certs.Holder), ca.Certificate()},
	} {
		if err := server.VerifyConnection(tls.ConnectionState{PeerCertificates: chain}); (err == nil) != (name == "holder") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
