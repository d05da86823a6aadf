package keyservice

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
)

var errNotPublished = errors.New("the controller has not published its key service: wait two minutes, then read the controller's events or log")

// cacheRecord is a fetched key with the certificate of the service that sent it.
type cacheRecord struct {
	grant
	Certificate string `json:"certificate"`
}

// ask requests a path from the first address in dir that answers. After a refusal, the result has only the certificate.
func ask(ctx context.Context, dir fs.FS, node, path string) (r cacheRecord, err error) {
	files := map[string]string{}
	for _, name := range []string{certificateFile, addressesFile, tokenFile} {
		raw, err := fs.ReadFile(dir, name)
		if errors.Is(err, fs.ErrNotExist) && name != tokenFile {
			return r, errNotPublished
		}
		if err != nil {
			return r, fmt.Errorf("cannot read --key-service-dir: %w", err)
		}
		files[name] = string(raw)
	}
	trusted := x509.NewCertPool()
	addresses := strings.Fields(files[addressesFile])
	if !trusted.AppendCertsFromPEM([]byte(files[certificateFile])) || len(addresses) == 0 {
		return r, errNotPublished
	}
	r.Certificate = files[certificateFile]
	var errs []error
	for _, address := range addresses {
		g, err := request(ctx, node, address, path, strings.TrimSpace(files[tokenFile]), trusted)
		if err == nil {
			return cacheRecord{g, r.Certificate}, nil
		}
		errs = append(errs, err)
	}
	return r, errors.Join(errs...)
}

func request(ctx context.Context, node, address, path, token string, trusted *x509.CertPool) (g grant, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+path, nil)
	if err != nil {
		return g, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	transport := &http.Transport{
		TLSClientConfig:     &tls.Config{RootCAs: trusted, ServerName: serverName, MinVersion: tls.VersionTLS13},
		TLSHandshakeTimeout: requestTimeout,
	}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return g, fmt.Errorf("cannot reach the controller at %s: %w: start the controller and open this port to the nodes", address, err)
	}
	defer resp.Body.Close() //nolint:errcheck // the body is only read
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusGone:
		return g, errNoMaster
	case http.StatusNotFound:
		return g, fmt.Errorf("the controller at %s does not serve %s: upgrade it", address, req.URL.Path)
	default:
		return g, fmt.Errorf("the controller returned %s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	if err := errors.Join(err, json.Unmarshal(body, &g)); err != nil {
		return g, fmt.Errorf("cannot read the controller's response: %w", err)
	}
	if g.Node != node {
		return g, fmt.Errorf("this pod runs on node %s, but --node-name is %s: use the name of the Node object", g.Node, node)
	}
	return g, nil
}

func store(file string, record any) error {
	raw, err := atomicfile.EncodeRecord(record)
	if err == nil {
		err = atomicfile.MkdirAll(filepath.Dir(file), 0o700)
	}
	if err == nil {
		err = atomicfile.Replace(file, raw, 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", file, err)
	}
	return nil
}
