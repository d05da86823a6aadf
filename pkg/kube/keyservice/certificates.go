package keyservice

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

// renewInterval is how often a pod replaces its key and certificate.
const renewInterval = 30 * 24 * time.Hour

// Authority issues the certificates of pods.
type Authority interface {
	// Issue returns the JSON that an Enroller passes on. isRepeated is true if the pod has enrolled since its start.
	Issue(ctx context.Context, role, node string, publicKey []byte, isRepeated bool) ([]byte, error)
	// Admit returns an error if a node may get nothing.
	Admit(ctx context.Context, node string) error
	// DeriveSecret returns a secret that only the holders of the CA have.
	DeriveSecret(purpose string) ([]byte, error)
	// Stamp returns a text whose change makes all pods ask again.
	Stamp(ctx context.Context) (string, error)
}

// roleOf returns the role that a request asks for, and the service account that may have it.
func (k *Keeper) roleOf(r *http.Request) (role, account string) {
	if r.URL.Path == foundingPath || r.URL.Path == certificatePath && r.FormValue("role") == certs.Host {
		return certs.Host, k.HostAccount
	}
	return certs.Node, k.NodeAccount
}

func (k *Keeper) certificateOf(r *http.Request, role, node string) ([]byte, error) {
	publicKey, err := hex.DecodeString(r.FormValue("key"))
	if err != nil {
		return nil, fmt.Errorf("cannot read the public key: %w", err)
	}
	return k.Authority.Issue(r.Context(), role, node, publicKey, r.FormValue("repeated") == "true")
}

// Enroller keeps the certificate of a pod up to date. Dir and Node are like those of Fetcher.
type Enroller struct {
	Dir        fs.FS
	Role, Node string
	// Enroll creates a key, calls fetch, and stores both.
	Enroll func(fetch func(publicKey []byte) ([]byte, error)) error
	Log    logrus.FieldLogger

	hasEnrolled atomic.Bool
}

// Run enrolls at once, whenever the authority's stamp changes, and after renewInterval, until ctx ends.
func (e *Enroller) Run(ctx context.Context) {
	var once op.LogOnce
	var stamp []byte
	var enrolled time.Time
	for range backoff.Attempts(ctx) {
		published, err := fs.ReadFile(e.Dir, stampFile)
		if errors.Is(err, fs.ErrNotExist) || err == nil && bytes.Equal(published, stamp) && time.Since(enrolled) < renewInterval {
			continue
		}
		err = e.Enroll(func(publicKey []byte) ([]byte, error) {
			r, err := ask(ctx, e.Dir, e.Node, fmt.Sprintf("%s?role=%s&key=%x&repeated=%t", certificatePath, e.Role, publicKey, !enrolled.IsZero()))
			return r.Identity, err
		})
		stamp = nil // Enroll reports a refusal until it succeeds, even if the earlier stamp returns
		if isNew := once.IsNewError("enroll", err); err == nil {
			stamp, enrolled = published, time.Now()
			e.hasEnrolled.Store(true)
			e.Log.Info("fetched this machine's certificate")
		} else if isNew && ctx.Err() == nil {
			e.Log.WithError(err).Warn("cannot fetch this machine's certificate, will retry")
		}
	}
}
