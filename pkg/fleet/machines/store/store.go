// Package store keeps one secret value in a file or in a Kubernetes Secret.
package store

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// ErrConflict means that the value has changed since it was loaded.
var ErrConflict = errors.New("another process has changed the value")

// Store holds one value. String names the place for a message.
type Store interface {
	fmt.Stringer
	// Load returns the version "" if there is no value.
	Load(ctx context.Context) (data []byte, version string, err error)
	// Save replaces the value with that version, or returns ErrConflict.
	Save(ctx context.Context, data []byte, version string) error
}

// File is the path of a Store that only one process changes.
type File string

func (f File) String() string { return string(f) }

// Load implements Store.
func (f File) Load(context.Context) ([]byte, string, error) {
	data, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	return data, fmt.Sprintf("%x", sha256.Sum256(data)), err
}

// Save implements Store.
func (f File) Save(ctx context.Context, data []byte, version string) error {
	if _, current, err := f.Load(ctx); err != nil || current != version {
		return cmp.Or(err, ErrConflict)
	}
	if err := atomicfile.MkdirAll(filepath.Dir(string(f)), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(string(f), data, 0o600)
}

// Secret is a Store in one entry of a Secret.
type Secret struct {
	API         *kube.Client
	Name, Entry string
}

func (s Secret) String() string { return "the Secret " + s.Name }

// Load implements Store.
func (s Secret) Load(ctx context.Context) ([]byte, string, error) {
	data, version, err := s.API.ReadSecretVersion(ctx, s.Name)
	if kube.StatusCode(err) == http.StatusNotFound {
		return nil, "", nil
	}
	return data[s.Entry], version, err
}

// Save implements Store.
func (s Secret) Save(ctx context.Context, data []byte, version string) (err error) {
	if entries := map[string][]byte{s.Entry: data}; version == "" {
		err = s.API.CreateSecret(ctx, s.Name, entries)
	} else {
		err = s.API.UpdateSecret(ctx, s.Name, version, entries)
	}
	if kube.StatusCode(err) == http.StatusConflict {
		return ErrConflict
	}
	return err
}
