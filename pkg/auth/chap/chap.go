// Package chap manages the CHAP credentials that iSCSI initiators and targets use to
// authenticate each other. The controller and the node can each derive the credentials from
// a secret key. In that case, no password is stored in ZFS or sent through the orchestrator.
package chap

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
)

// Credentials contains the user name and password of the initiator. For mutual CHAP, it also
// contains the user name and password of the target. Printing a Credentials value never
// shows the passwords.
type Credentials struct {
	User, Password             string
	MutualUser, MutualPassword string
}

// String hides the passwords, so that no log line can carry them.
func (c Credentials) String() string { return fmt.Sprintf("chap user %q", c.User) }

// Format prints the result of String, whichever fmt verb is used. Without this method, %#v
// and %d would print the passwords.
func (c Credentials) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, c.String()) }

// MarshalText returns the same text as String, so that JSON logs never contain the
// passwords.
func (c Credentials) MarshalText() ([]byte, error) { return []byte(c.String()), nil }

// KeySize is the length of master and node keys in bytes.
const KeySize = sha256.Size

// Key is a master key or a node's key. Printing a Key shows "[key]" instead of the secret
// bytes.
type Key []byte

// String hides the key.
func (Key) String() string { return "[key]" }

// Format prints a placeholder instead of the key, whichever fmt verb is used.
func (k Key) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, k.String()) }

// MarshalText hides the key from a JSON log.
func (k Key) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// Hex returns the key in the hexadecimal format of key files.
func (k Key) Hex() string { return hex.EncodeToString(k) }

// ParseKey parses the output of Key.Hex.
func ParseKey(s string) (Key, error) {
	b, err := hex.DecodeString(strings.TrimSpace(s))
	if err != nil || len(b) != KeySize {
		return nil, fault.New(fault.Invalid, "a CHAP key must be %d hexadecimal digits: create it with `tarn key`", 2*KeySize)
	}
	return b, nil
}

const maxKeyFileBytes = 64 << 10

// ReadKey reads a key file.
func ReadKey(path string) (Key, error) {
	text, err := input.ReadText(path, maxKeyFileBytes)
	if err != nil {
		return nil, fmt.Errorf("cannot read CHAP key: %w", err)
	}
	k, err := ParseKey(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return k, nil
}

func mac(key []byte, text string) []byte {
	m := hmac.New(sha256.New, key)
	m.Write([]byte(text))
	return m.Sum(nil)
}

// NodeKey derives a node's key from the master key. Each node gets a different key, so a
// compromised node cannot compute the passwords of other nodes.
func NodeKey(master Key, node string) Key { return mac(master, node) }

// Derive returns the credentials of a node for the volume with the given UUID. They always
// include mutual CHAP, so that the node can detect an impostor target.
func Derive(nodeKey Key, node, uuid string) Credentials {
	return Credentials{
		User:           node,
		Password:       hex.EncodeToString(mac(nodeKey, uuid)[:16]),
		MutualUser:     "tarn",
		MutualPassword: hex.EncodeToString(mac(nodeKey, uuid+"/mutual")[:16]),
	}
}

// The keys of a CSI secrets map. They match the names of the open-iscsi settings.
const (
	secretUser           = "node.session.auth.username"
	secretPassword       = "node.session.auth.password"
	secretMutualUser     = "node.session.auth.username_in"
	secretMutualPassword = "node.session.auth.password_in"
)

// FromSecrets reads credentials from a CSI secrets map. It trims white space around each
// value, such as the newline that `echo` appends. It returns fault.Invalid if the
// credentials are missing, incomplete or malformed. Errors never contain a secret value.
func FromSecrets(secrets map[string]string) (Credentials, error) {
	// Trim only ASCII white space, because Unicode white space is valid in a password.
	value := func(key string) string { return strings.Trim(secrets[key], " \t\r\n") }
	c := Credentials{
		User:           value(secretUser),
		Password:       value(secretPassword),
		MutualUser:     value(secretMutualUser),
		MutualPassword: value(secretMutualPassword),
	}
	if c.User == "" || c.Password == "" {
		return Credentials{}, fault.New(fault.Invalid,
			"the secret must contain both %s and %s when the CHAP mode is `secrets`", secretUser, secretPassword)
	}
	if (c.MutualUser == "") != (c.MutualPassword == "") {
		return Credentials{}, fault.New(fault.Invalid,
			"the secret has only one of %s and %s: set both or neither", secretMutualUser, secretMutualPassword)
	}
	for _, key := range []string{secretUser, secretPassword, secretMutualUser, secretMutualPassword} {
		if v := value(key); len(v) > maxLength || strings.ContainsFunc(v, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
			return Credentials{}, fault.New(fault.Invalid,
				"the value of %s in the secret must be at most %d bytes long and contain no blanks or control characters", key, maxLength)
		}
	}
	// The initiator and the target must have different passwords (RFC 7143, section 9.2.1).
	// open-iscsi refuses to log in if the passwords are equal.
	if c.Password == c.MutualPassword {
		return Credentials{}, fault.New(fault.Invalid,
			"%s and %s in the secret are equal: use different passwords for the two directions", secretPassword, secretMutualPassword)
	}
	return c, nil
}

// maxLength is the maximum length of a user name or password in bytes. The kernel and
// open-iscsi use buffers of 256 bytes, including the terminating zero. See MAX_USER_LEN and
// MAX_PASS_LEN in drivers/target/iscsi/iscsi_target_auth.h, and AUTH_STR_MAX_LEN in
// open-iscsi.
const maxLength = 255
