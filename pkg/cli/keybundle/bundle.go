// Package keybundle saves the keys that a recovery needs in one encrypted file, and restores them.
// The wrapped keys of volumes are not among them: those are stored with the volumes.
package keybundle

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

const (
	format = "tarn-keys/1"
	// With workFactor, scrypt takes 64 MiB in the daemon's container. maxWorkFactor is that of the program age.
	workFactor, maxWorkFactor = 16, 18

	minPassphraseRunes = 12
	maxInputBytes      = 16 << 20
)

// entryPattern keeps the entries of a target within their directory.
var entryPattern = regexp.MustCompile(`^\w[\w.]*$`)

// Bundle is the content of the file. Other versions read it, so the only allowed change is a new optional field.
type Bundle struct {
	Format string    `json:"format"`
	Time   time.Time `json:"time"`
	// MasterKey is in hexadecimal digits.
	MasterKey string `json:"masterKey,omitempty"`
	// Authority is the CA with its roster.
	Authority json.RawMessage `json:"authority,omitempty"`
	// Hosts is keyed by the IDs of the hosts. Without a list of hosts, the only key is "".
	Hosts map[string]machines.Secrets `json:"hosts,omitempty"`
	// Missing describes the keys that could not be saved.
	Missing []string `json:"missing,omitempty"`
}

// ReadPassphrase returns the first line of the input as the passphrase for a new file.
func ReadPassphrase(input io.Reader) (string, error) {
	line, err := bufio.NewReader(input).ReadSlice('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("cannot read the passphrase: %w: pass one line on standard input", err)
	}
	passphrase := firstLine(line)
	if utf8.RuneCountInString(passphrase) < minPassphraseRunes || strings.Contains(passphrase, "-----BEGIN") {
		return "", fmt.Errorf("the passphrase is missing or too short: pass a line of at least %d characters on standard input, which `kubectl exec` forwards with -i", minPassphraseRunes)
	}
	return passphrase, nil
}

func firstLine(text []byte) string {
	line, _, _ := strings.Cut(string(text), "\n")
	return strings.TrimSpace(strings.TrimPrefix(line, "\ufeff"))
}

// Write encrypts the bundle in the armored format of age.
func (b Bundle) Write(out io.Writer, passphrase string) error {
	recipient, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return err
	}
	recipient.SetWorkFactor(workFactor)
	armored := armor.NewWriter(out)
	plain, err := age.Encrypt(armored, recipient)
	if err != nil {
		return err
	}
	return cmp.Or(json.NewEncoder(plain).Encode(b), plain.Close(), armored.Close())
}

// Read decrypts an input that consists of the passphrase and the file. Errors quote no secret.
func Read(input io.Reader) (Bundle, error) {
	text, err := io.ReadAll(io.LimitReader(input, maxInputBytes))
	if err != nil {
		return Bundle{}, err
	}
	start := max(bytes.Index(text, []byte(armor.Header)), 0)
	identity, err := age.NewScryptIdentity(firstLine(text[:start]))
	if err != nil {
		return Bundle{}, errors.New("the input lacks the passphrase or the saved keys: pipe in `cat passphrase tarn-keys.age`, which `kubectl exec` forwards with -i")
	}
	identity.SetMaxWorkFactor(maxWorkFactor)
	plain, err := age.Decrypt(armor.NewReader(bytes.NewReader(text[start:])), identity)
	if err == nil {
		text, err = io.ReadAll(plain)
	}
	if _, isWrong := errors.AsType[*age.NoIdentityMatchError](err); isWrong {
		return Bundle{}, errors.New("the passphrase is wrong: use the one with which these keys were saved")
	} else if err != nil {
		return Bundle{}, fmt.Errorf("cannot decrypt the saved keys: %w: use an undamaged copy", err)
	}
	return parse(text)
}

func parse(text []byte) (b Bundle, err error) {
	if json.Unmarshal(text, &b) != nil || b.Format != format {
		return Bundle{}, errors.New("the content has an unknown format: use a file of `tarn keys save`, and at least the version that wrote it")
	}
	if b.MasterKey != "" {
		_, err = chap.ParseKey(b.MasterKey)
	}
	for _, h := range b.Hosts {
		for _, t := range h.Targets {
			if t.RepositoryID != "" && !secrets.IsID(t.RepositoryID) {
				err = errors.New("a backup target has an invalid ID")
			}
			for name := range t.Entries {
				if !entryPattern.MatchString(name) {
					err = errors.New("a backup target has an invalid entry")
				}
			}
		}
	}
	if err != nil {
		return Bundle{}, fmt.Errorf("the saved keys are invalid: %w", err)
	}
	return b, nil
}
