package keyservice

import (
	"context"
	"errors"
	"io/fs"
	"sync"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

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

	// keyless is the certificate of a service without a master key.
	keyless string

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
		// Do not log errNotPublished and errNoMaster. They are normal if no pool has `chap: derived`.
		if isNew := once.IsNewError("fetch", err); err == nil {
			f.Log.Info("fetched this node's CHAP key")
		} else if isNew && ctx.Err() == nil && !errors.Is(err, errNotPublished) && !errors.Is(err, errNoMaster) {
			f.Log.WithError(err).Warn("cannot fetch this node's CHAP key, will retry")
		}
	}
}

func (f *Fetcher) refresh(ctx context.Context) error {
	if published, err := fs.ReadFile(f.Dir, certificateFile); err == nil && f.keyless != "" && string(published) == f.keyless {
		return errNoMaster
	}
	r, err := ask(ctx, f.Dir, f.Node, keyPath)
	if errors.Is(err, errNoMaster) {
		f.keyless = r.Certificate
	}
	if err != nil {
		return err
	}
	if _, err := chap.ParseKey(r.Key); err != nil {
		return err
	}
	return store(f.CacheFile, r)
}
