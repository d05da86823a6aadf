package join

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

const (
	masterKeyEntry = "master.key"
	secretsAdvice  = "pipe `kubectl -n tarn get secret tarn-directory-host tarn-master-key -o yaml` into this command"
)

var certFiles = []string{certs.CAFile, certs.CertFile, certs.KeyFile}

// Secrets holds the certificate and the master key of a storage host behind a router.
type Secrets struct {
	entries map[string][]byte
	leaf    *x509.Certificate
	// master is nil if the input had no key.
	master chap.Key
}

// ReadSecrets parses and checks Secrets or lists of Secrets, as YAML or JSON. The names of the
// Secrets do not matter. Errors never quote the input.
func ReadSecrets(input io.Reader) (Secrets, error) {
	entries, err := readEntries(input)
	if err != nil {
		return Secrets{}, fmt.Errorf("%w: %s", err, secretsAdvice)
	}
	pair, err := tls.X509KeyPair(entries[certs.CertFile], entries[certs.KeyFile])
	if err != nil {
		return Secrets{}, fmt.Errorf("%s and %s are not a valid pair: create the Secret from the files of `tarn cert`", certs.CertFile, certs.KeyFile)
	}
	s := Secrets{entries: entries, leaf: pair.Leaf}
	if !slices.Contains(s.leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) {
		return Secrets{}, errors.New("the certificate is not for a storage host: " + secretsAdvice)
	}
	if err := s.verify(entries[certs.CAFile]); err != nil {
		return Secrets{}, fmt.Errorf("cannot trust the host certificate: %w: check this host's clock, or renew the Secret with `tarn cert`", err)
	}
	if text, found := entries[masterKeyEntry]; found {
		if s.master, err = chap.ParseKey(string(text)); err != nil {
			return Secrets{}, fmt.Errorf("the entry %s is not a master key: restore its Secret from your backup", masterKeyEntry)
		}
	}
	return s, nil
}

// verify checks the host certificate against authorities in PEM format.
func (s Secrets) verify(authorities []byte) error {
	options := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(authorities)
	options.Intermediates.AppendCertsFromPEM(s.entries[certs.CertFile])
	_, err := s.leaf.Verify(options)
	return err
}

// readEntries merges the certificate's files and the master key from all Secrets.
func readEntries(input io.Reader) (map[string][]byte, error) {
	type secret struct{ Data map[string]string }
	entries := map[string][]byte{}
	for decoder := yaml.NewDecoder(io.LimitReader(input, maxSecretBytes)); ; {
		var document struct {
			Data  map[string]string
			Items []secret
		}
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, errors.New("the input is not a list of Secrets")
		}
		for _, s := range append(document.Items, secret{document.Data}) {
			if err := mergeEntries(entries, s.Data); err != nil {
				return nil, err
			}
		}
	}
	for _, name := range certFiles {
		if len(entries[name]) == 0 {
			return nil, fmt.Errorf("the input has no entry %s", name)
		}
	}
	return entries, nil
}

func mergeEntries(entries map[string][]byte, data map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(data)) {
		if name != masterKeyEntry && !slices.Contains(certFiles, name) {
			continue
		}
		value, err := base64.StdEncoding.DecodeString(data[name])
		if err != nil {
			return fmt.Errorf("the entry %s is not base64", name)
		}
		if earlier, found := entries[name]; found && !bytes.Equal(earlier, value) {
			return fmt.Errorf("the input has two different entries %s", name)
		}
		entries[name] = value
	}
	return nil
}
