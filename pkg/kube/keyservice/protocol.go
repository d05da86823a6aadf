// Package keyservice distributes CHAP keys in a Kubernetes cluster.
//
// The controller's [Keeper] reads or creates the master key's Secret and serves node keys over
// TLS. It publishes its addresses and certificate in a ConfigMap. A node's [Fetcher] presents
// its pod's token, receives the key of that pod's node, and caches the key on the host.
// A [ZoneFetcher] gets the node's zone in the same way, and an [Enroller] the pod's certificate.
package keyservice

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

const (
	// audience is the audience of a node pod's token. Other services reject such a token.
	audience        = "tarn-key-service"
	serverName      = "tarn-key-service"
	keyPath         = "/v1/node-key"
	zonePath        = "/v1/node-zone"
	certificatePath = "/v1/certificate"
	// foundingPath makes a router create the master key. The response has no key.
	foundingPath = "/v1/found-master-key"

	// These files are in a node pod's projected volume. The first three are keys of the ConfigMap.
	certificateFile = "ca.crt"
	addressesFile   = "addresses"
	stampFile       = "stamp"
	tokenFile       = "token"

	// requestTimeout is long enough for the controller to make two requests to the API server.
	requestTimeout = 30 * time.Second
	// maxMessageBytes limits the headers of a request, and maxResponseBytes the body of a response.
	maxMessageBytes  = 16 << 10
	maxResponseBytes = 1 << 20
)

// errNoMaster is sent as the status 410. It lasts until the service's certificate changes.
var errNoMaster = errors.New("the router has no master key: read the router's events or log")

// grant is the response of the service. It has a key, a zone or an identity, depending on the path.
type grant struct {
	Node     string          `json:"node"`
	Key      string          `json:"key,omitempty"`
	Zone     string          `json:"zone,omitempty"`
	Identity json.RawMessage `json:"identity,omitempty"`
}

// certificate returns the service's self-signed certificate and its PEM form. The result
// depends only on the master key, so it never needs to be stored or renewed. A changed
// certificate therefore shows a node that the master key was rotated.
func certificate(master chap.Key) (tls.Certificate, string, error) {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: serverName},
		DNSNames:     []string{serverName},
		NotBefore:    time.Unix(0, 0),
		NotAfter:     time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC), // no expiry: RFC 5280, section 4.1.2.5
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	key := master.SigningKey()
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, "", fmt.Errorf("cannot create the certificate of the key service: %w", err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), nil
}
