package provider

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"
	api "k8s.io/kms/apis/v2"
)

func newService(path string) *service {
	log, _ := test.NewNullLogger()
	return &service{path: path, log: log}
}

// Node.js computed this ciphertext and the key ID. Both formats must stay readable.
func TestStoredCiphertextDecryptsOnlyUnchanged(t *testing.T) {
	other := key{number: 2}
	s := newService(keyFile(t, other.line()+storedLine))
	stored, err := hex.DecodeString("0707070707070707070707077c1ec92e0a6ba925120c7ed3ab4c2e7e981e3a56214c")
	must(t, err)
	if r, err := s.Decrypt(t.Context(), &api.DecryptRequest{KeyId: storedID, Ciphertext: stored}); string(r.GetPlaintext()) != "stored" {
		t.Errorf("got %v, %v", r, err)
	}
	wrong := []*api.DecryptRequest{{KeyId: other.id(), Ciphertext: stored}, {Ciphertext: stored}}
	for i := range stored {
		changed := slices.Clone(stored)
		changed[i]++
		wrong = append(wrong, &api.DecryptRequest{KeyId: storedID, Ciphertext: changed}, &api.DecryptRequest{KeyId: storedID, Ciphertext: stored[:i]})
	}
	for _, r := range wrong {
		if _, err := s.Decrypt(t.Context(), r); err == nil {
			t.Errorf("%v was decrypted", r)
		}
	}
}

func TestCiphertextsStayBelowTheLimit(t *testing.T) {
	s := newService(keyFile(t, storedLine))
	for size, want := range map[int]int{0: 0, 32: 60, 995: 1023, 996: 0} {
		if r, err := s.Encrypt(t.Context(), &api.EncryptRequest{Plaintext: make([]byte, size)}); len(r.GetCiphertext()) != want {
			t.Errorf("%d bytes became %d, %v", size, len(r.GetCiphertext()), err)
		}
	}
}

// The kubelet updates a mounted Secret by replacing the link ..data.
func TestStatusFollowsAMountedSecret(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Symlink("..data/keys", "keys"))
	s, next := newService("keys"), key{number: 2}
	for _, step := range []struct {
		text        string
		mode        os.FileMode
		healthz, id string
	}{
		{storedLine, 0o400, "ok", storedID},
		{storedLine, 0o644, "defaultMode 0400", ""},
		{"", 0o400, "missing or empty", ""},
		{storedLine + "\n" + next.line(), 0o400, "ok", next.id()},
	} {
		path := keyFile(t, step.text)
		must(t, os.Chmod(path, step.mode))
		must(t, os.Symlink(filepath.Dir(path), "..data_tmp"))
		must(t, os.Rename("..data_tmp", "..data"))
		if r, err := s.Status(t.Context(), nil); err != nil || !strings.Contains(r.Healthz, step.healthz) || r.KeyId != step.id {
			t.Errorf("%+v: got %v, %v", step, r, err)
		}
	}
}
