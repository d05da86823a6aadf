package chap

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
)

// Store saves CHAP credentials on disk when the CHAP mode is Secrets. There is one file for
// each pair of volume and node. Only root can read the files.
type Store struct{ Dir string }

func (s Store) path(uuid, node string) string {
	return filepath.Join(s.Dir, uuid+"."+node+atomicfile.RecordSuffix)
}

// pair is Credentials without the methods that hide the passwords. Store uses this type so
// that the JSON file contains the real passwords.
type pair Credentials

// Put durably stores the credentials of a node for a volume.
func (s Store) Put(uuid, node string, c Credentials) error {
	raw, err := json.Marshal(pair(c))
	if err != nil {
		return err
	}
	if err := atomicfile.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Replace(s.path(uuid, node), raw, 0o600); err != nil {
		return fmt.Errorf("cannot store CHAP credentials: %w", err)
	}
	return nil
}

// Get returns the stored credentials and reports whether they exist.
func (s Store) Get(uuid, node string) (Credentials, bool, error) {
	var p pair
	found, err := atomicfile.ReadRecord(s.path(uuid, node), &p)
	if !found && !atomicfile.IsDamaged(err) {
		return Credentials{}, false, err
	}
	if err != nil || p.User == "" || p.Password == "" {
		return Credentials{}, false, fmt.Errorf("%s is damaged: remove it and publish the volume again", s.path(uuid, node))
	}
	return Credentials(p), true, nil
}

// Remove deletes stored credentials and the temporary file of an interrupted Put. Missing
// credentials are not an error.
func (s Store) Remove(uuid, node string) error {
	return atomicfile.Remove(s.path(uuid, node))
}

// CreateKey returns the key from the given file. If the file does not exist, CreateKey first
// writes a random key to a new file that only root can read. Concurrent callers get the same
// key.
func CreateKey(path string) (Key, error) {
	k, err := ReadKey(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return k, err
	}
	k = make(Key, KeySize)
	if _, err := rand.Read(k); err != nil {
		return nil, err
	}
	err = atomicfile.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = atomicfile.Create(path, []byte(k.Hex()+"\n"), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot create CHAP key: %w", err)
	}
	return ReadKey(path)
}
