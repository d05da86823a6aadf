// Package provider is a KMS v2 plugin that encrypts with AES-256-GCM and keys from a local file.
package provider

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	api "k8s.io/kms/apis/v2"

	"github.com/tarn-csi/tarn/pkg/base/limit"
)

// maxPlaintext keeps a ciphertext, with its nonce and tag, below the API's limit of 1 KiB.
const maxPlaintext = 1023 - 12 - 16

// service reads the key file for every request, so each change takes effect at once.
type service struct {
	api.UnimplementedKeyManagementServiceServer
	path string
	log  logrus.FieldLogger
	// logged is the key ID or error text that was logged last.
	logged atomic.Value
}

// NewServer returns a gRPC server that serves the keys in a file. It fails if the file is
// unusable. If the file becomes unusable later, the server reports that in its status.
func NewServer(keyFile string, log logrus.FieldLogger) (*grpc.Server, error) {
	if _, err := load(keyFile); err != nil {
		return nil, err
	}
	server := grpc.NewServer(limit.SocketOptions()...)
	api.RegisterKeyManagementServiceServer(server, &service{path: keyFile, log: log})
	return server, nil
}

// load returns at least one key, newest first.
func load(path string) ([]key, error) {
	_, keys, err := readKeys(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(keys) == 0:
		return nil, fmt.Errorf("the key file %s is missing or empty: restore it from a backup, or create the first key with `tarn kms rotate --key-file %[1]s`", path)
	case err != nil:
		return nil, fmt.Errorf("cannot use the key file %s: %w", path, err)
	}
	return keys, nil
}

// keys loads the keys and logs each change of the result.
func (s *service) keys() ([]key, error) {
	keys, err := load(s.path)
	if err != nil {
		if s.logged.Swap(err.Error()) != err.Error() {
			s.log.WithError(err).Error("key file is unusable")
		}
		return nil, status.Error(codes.FailedPrecondition, err.Error())
	}
	if id := keys[0].id(); s.logged.Swap(id) != id {
		s.log.WithFields(logrus.Fields{"key_id": id, "keys": len(keys)}).Info("keys loaded")
	}
	return keys, nil
}

// Status reports the newest key, or the reason why the key file is unusable.
func (s *service) Status(context.Context, *api.StatusRequest) (*api.StatusResponse, error) {
	keys, err := s.keys()
	if err != nil {
		return &api.StatusResponse{Version: "v2", Healthz: status.Convert(err).Message()}, nil
	}
	return &api.StatusResponse{Version: "v2", Healthz: "ok", KeyId: keys[0].id()}, nil
}

// Encrypt encrypts with the newest key. The ciphertext consists of nonce, data and tag. The
// tag also covers the key ID.
func (s *service) Encrypt(_ context.Context, r *api.EncryptRequest) (*api.EncryptResponse, error) {
	if n := len(r.Plaintext); n == 0 || n > maxPlaintext {
		return nil, status.Errorf(codes.InvalidArgument, "the plaintext has %d bytes; it must have 1 to %d", n, maxPlaintext)
	}
	keys, err := s.keys()
	if err != nil {
		return nil, err
	}
	gcm, err := newGCM(keys[0])
	if err != nil {
		return nil, err
	}
	id := keys[0].id()
	return &api.EncryptResponse{KeyId: id, Ciphertext: gcm.Seal(nil, nil, r.Plaintext, []byte(id))}, nil
}

// Decrypt decrypts with the key that the request names.
func (s *service) Decrypt(_ context.Context, r *api.DecryptRequest) (*api.DecryptResponse, error) {
	keys, err := s.keys()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(keys, func(k key) bool { return k.id() == r.KeyId })
	if i < 0 {
		return nil, status.Errorf(codes.NotFound, "the key file %s has no key with this ID", s.path)
	}
	gcm, err := newGCM(keys[i])
	if err != nil {
		return nil, err
	}
	plaintext, err := gcm.Open(nil, nil, r.Ciphertext, []byte(r.KeyId))
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, "the ciphertext is damaged or belongs to another key")
	}
	return &api.DecryptResponse{Plaintext: plaintext}, nil
}

func newGCM(k key) (cipher.AEAD, error) {
	block, err := aes.NewCipher(k.secret[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
