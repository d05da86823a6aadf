package zfs

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// KeyBytes is the length of a raw encryption key, regardless of the cipher.
const KeyBytes = 32

// NewKey returns a random encryption key.
func NewKey() []byte {
	key := make([]byte, KeyBytes)
	_, _ = rand.Read(key) // never fails
	return key
}

// keyFromStdin is the keylocation that makes zfs read the key from standard input.
const keyFromStdin = "prompt"

// encryptionArgs returns the options that make a new dataset an encryption root.
func encryptionArgs(location string) []string {
	return []string{"-o", "encryption=on", "-o", "keyformat=raw", "-o", "keylocation=" + location}
}

// EncryptionRoot returns the dataset that owns the key of d, or "" if d is not encrypted. A
// clone has the encryption root of its origin.
func (d Dataset) EncryptionRoot() string {
	root, _ := d.Value("encryptionroot")
	return root
}

// KeyState describes the key of an encrypted dataset.
type KeyState struct {
	// Root is the encryption root. Datasets with the same root share a key.
	Root   string
	Loaded bool
}

// KeyStates returns the state of each encrypted filesystem and zvol at any depth below parent.
// It runs one command, and returns ErrNoParent if parent does not exist.
func (c *Client) KeyStates(ctx context.Context, parent string) (map[string]KeyState, error) {
	list, err := c.get(ctx, query{names: []string{parent}, scope: []string{"-r", "-t", "filesystem,volume"}, properties: "encryptionroot,keystatus"})
	if errors.Is(err, ErrNotExist) {
		err = withCause(err, ErrNoParent)
	}
	if err != nil {
		return nil, err
	}
	states := keyStates(list)
	delete(states, parent)
	return states, nil
}

// KeyStatesOf is like KeyStates, but reads only the named datasets. It fails if one of them does
// not exist.
func (c *Client) KeyStatesOf(ctx context.Context, names []string) (map[string]KeyState, error) {
	if len(names) == 0 {
		return map[string]KeyState{}, nil // zfs would read all pools
	}
	list, err := c.get(ctx, query{names: names, properties: "encryptionroot,keystatus"})
	return keyStates(list), err
}

func keyStates(list []Dataset) map[string]KeyState {
	states := map[string]KeyState{}
	for _, d := range list {
		if root := d.EncryptionRoot(); root != "" {
			states[d.Name] = KeyState{Root: root, Loaded: !d.KeyMissing()}
		}
	}
	return states
}

// LoadKey loads the key of an encryption root, or returns ErrWrongKey. If a key is already
// loaded, LoadKey succeeds without checking the given key.
func (c *Client) LoadKey(ctx context.Context, root string, key []byte) error {
	if done, err := c.viaModule(ctx, "load-key", func() bool { return c.module.loadKey(root, key) == nil }); done || err != nil {
		return err
	}
	return c.keyCommand(ctx, root, key, "load-key", "-L", keyFromStdin)
}

// CheckKey returns ErrWrongKey unless key is the key of the encryption root. The check
// changes nothing, and works whether or not the key is loaded.
func (c *Client) CheckKey(ctx context.Context, root string, key []byte) error {
	return c.keyCommand(ctx, root, key, "load-key", "-n", "-L", keyFromStdin)
}

// UnloadKey unloads the key of an encryption root if the key is loaded. It returns ErrBusy
// while a dataset with that key is mounted or open.
func (c *Client) UnloadKey(ctx context.Context, root string) error {
	return c.keyCommand(ctx, root, nil, "unload-key")
}

// ChangeKey atomically replaces the key of an encryption root and of its clones. It returns
// ErrNoKey unless the old key is loaded.
func (c *Client) ChangeKey(ctx context.Context, root string, key []byte) error {
	return c.keyCommand(ctx, root, key, "change-key", "-o", "keyformat=raw", "-o", "keylocation="+keyFromStdin)
}

// keyCommand runs a zfs command with the key on standard input. The messages that it
// recognizes come from libzfs_crypto.c.
func (c *Client) keyCommand(ctx context.Context, root string, key []byte, args ...string) error {
	_, err := c.run.Run(ctx, run.Cmd{Tool: "zfs", Args: append(args, root), Stdin: key})
	if err == nil {
		return nil
	}
	_, text, _ := strings.Cut(run.Stderr(err), " error: ")
	has := func(prefix string) bool { return strings.HasPrefix(text, prefix) }
	switch {
	case has("Key already loaded"), has("Key already unloaded"):
		return nil
	case has("Incorrect key"), has("Raw key too"):
		return withCause(err, ErrWrongKey)
	case has("Key must be loaded"), has("Key is not currently loaded"):
		return withCause(err, ErrNoKey)
	case has("'" + root + "' is busy"):
		return withCause(err, ErrBusy)
	}
	return classify(err, root)
}

// keyFromPipe is the keylocation of the first file in run.Cmd.ExtraFiles.
const keyFromPipe = "file:///proc/self/fd/3"

// keyPipe returns a pipe that contains the key. `zfs receive` needs the pipe, because its
// standard input carries the stream.
func keyPipe(key []byte) (*os.File, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	_, err = write.Write(key)
	if err = errors.Join(err, write.Close()); err != nil {
		return nil, errors.Join(err, read.Close())
	}
	return read, nil
}

// unlockPartial loads the key of an unfinished copy, and reports whether the copy can be
// resumed. That requires the key with which the copy was started. A nil key stands for a copy
// that is not an encryption root.
func (c *Client) unlockPartial(ctx context.Context, part Dataset, key []byte) (bool, error) {
	if isRoot := part.EncryptionRoot() == part.Name; !isRoot || key == nil {
		return !isRoot && key == nil, nil
	}
	try := c.CheckKey
	if part.KeyMissing() {
		try = c.LoadKey
	}
	err := try(ctx, part.Name, key)
	if errors.Is(err, ErrWrongKey) {
		return false, nil
	}
	return err == nil, err
}
