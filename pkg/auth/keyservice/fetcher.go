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
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

var errNotPublished = errors.New("the controller has not published its key service: wait two minutes, then read the controller's events or log")

// cacheRecord is a fetched key with the certificate of the service that sent it.
type cacheRecord struct {
	grant
	Certificate string `json:"certificate"`
}

// Fetcher keeps a node's key up to date.
type Fetcher struct {
	// Dir is the pod's projected volume. It contains the pod's token, and the addresses and
	// certificate of the key service.
	Dir fs.FS
	// Node is the node's name, as volume.NodeName returns it.
	Node      string
	CacheFile string
	// Fallback is a key that an administrator created. It can be nil.
	Fallback chap.Key
	Log      logrus.FieldLogger

	mu  sync.Mutex
	err error // the result of the last attempt
}

// Key returns the node's key without using the network. It returns the cached key if that key
// is current, as defined by cached. Otherwise it returns Fallback or, without a Fallback, the
// outdated cached key.
func (f *Fetcher) Key() (chap.Key, error) {
	key, current := f.cached()
	switch {
	case !current && f.Fallback != nil:
		return f.Fallback, nil
	case key != nil:
		return key, nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		return nil, fault.New(fault.Unavailable, "this node is still fetching its CHAP key")
	}
	return nil, fault.New(fault.Unavailable, "this node has no CHAP key yet: %v", f.err)
}

// cached returns the cached key. The key is current if it was fetched with the certificate
// that the ConfigMap contains now. An unusable cache counts as absent, so that the next fetch
// replaces it.
func (f *Fetcher) cached() (key chap.Key, current bool) {
	var r cacheRecord
	if _, err := atomicfile.ReadRecord(f.CacheFile, &r); err != nil || r.Node != f.Node {
		return nil, false
	}
	key, err := chap.ParseKey(r.Key)
	if err != nil {
		return nil, false
	}
	published, err := fs.ReadFile(f.Dir, certificateFile)
	return key, err == nil && string(published) == r.Certificate
}

// Run fetches the key whenever the cache is not current, until ctx ends.
func (f *Fetcher) Run(ctx context.Context) {
	var once op.LogOnce
	for range backoff.Attempts(ctx) {
		if _, current := f.cached(); current {
			continue
		}
		err := f.refresh(ctx)
		f.mu.Lock()
		f.err = err
		f.mu.Unlock()
		// Do not log errNotPublished. It is normal if no pool has `chap: derived`, because the
		// controller then runs no key service.
		if isNew := once.IsNewError("fetch", err); err == nil {
			f.Log.Info("fetched this node's CHAP key")
		} else if isNew && ctx.Err() == nil && !errors.Is(err, errNotPublished) {
			f.Log.WithError(err).Warn("cannot fetch this node's CHAP key, will retry")
		}
	}
}

func (f *Fetcher) refresh(ctx context.Context) error {
	files := map[string]string{}
	for _, name := range []string{certificateFile, addressesFile, tokenFile} {
		raw, err := fs.ReadFile(f.Dir, name)
		if errors.Is(err, fs.ErrNotExist) && name != tokenFile {
			return errNotPublished
		}
		if err != nil {
			return fmt.Errorf("cannot read --key-service-dir: %w", err)
		}
		files[name] = string(raw)
	}
	trusted := x509.NewCertPool()
	addresses := strings.Fields(files[addressesFile])
	if !trusted.AppendCertsFromPEM([]byte(files[certificateFile])) || len(addresses) == 0 {
		return errNotPublished
	}
	var errs []error
	for _, address := range addresses {
		g, err := f.request(ctx, address, strings.TrimSpace(files[tokenFile]), trusted)
		if err == nil {
			return f.store(cacheRecord{g, files[certificateFile]})
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (f *Fetcher) request(ctx context.Context, address, token string, trusted *x509.CertPool) (g grant, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+keyPath, nil)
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
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxMessageBytes))
	if resp.StatusCode != http.StatusOK {
		return g, fmt.Errorf("the controller returned %s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	if err := errors.Join(err, json.Unmarshal(body, &g)); err != nil {
		return g, fmt.Errorf("cannot read the controller's response: %w", err)
	}
	if g.Node != f.Node {
		return g, fmt.Errorf("this pod runs on node %s, but --node-name is %s: use the name of the Node object", g.Node, f.Node)
	}
	_, err = chap.ParseKey(g.Key)
	return g, err
}

func (f *Fetcher) store(r cacheRecord) error {
	raw, err := atomicfile.EncodeRecord(r)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(f.CacheFile), 0o700)
	}
	if err == nil {
		err = atomicfile.Replace(f.CacheFile, raw, 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot store the key: %w", err)
	}
	return nil
}
