package provider

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

const (
	keyBytes     = 32
	maxFileBytes = 1 << 20
)

// key is one line of a key file: "NUMBER-FINGERPRINT SECRET".
type key struct {
	number uint64
	secret [keyBytes]byte
}

// id returns the public name of the key, which consists of its number and its fingerprint. A
// number can be reused after the file is restored from a backup, but the fingerprint keeps the
// ID unique. The fingerprint also lets parseKeys detect a damaged line.
func (k key) id() string {
	mac := hmac.New(sha256.New, k.secret[:])
	// This text is part of every stored key ID, so it must not change.
	mac.Write(fmt.Appendf(nil, "tarn kms key id %d", k.number))
	return fmt.Sprintf("%d-%x", k.number, mac.Sum(nil)[:8])
}

func (k key) line() string { return fmt.Sprintf("%s %x\n", k.id(), k.secret) }

// parseKeys returns the keys in a text, newest first. Errors never quote the text.
func parseKeys(text string) ([]key, error) {
	var keys []key
	for i, line := range strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		digits, _, _ := strings.Cut(fields[0], "-")
		number, numberErr := strconv.ParseUint(digits, 10, 32)
		secret, secretErr := hex.DecodeString(fields[len(fields)-1])
		if len(fields) != 2 || numberErr != nil || secretErr != nil || len(secret) != keyBytes {
			return nil, fmt.Errorf("line %d is not a key ID followed by 64 hexadecimal digits: use a file that `tarn kms rotate` created", i+1)
		}
		k := key{number, [keyBytes]byte(secret)}
		if !strings.EqualFold(k.id(), fields[0]) {
			return nil, fmt.Errorf("the key in line %d does not match its ID: restore this line from a backup", i+1)
		}
		keys = append(keys, k)
	}
	slices.SortStableFunc(keys, func(a, b key) int { return cmp.Compare(b.number, a.number) })
	return keys, nil
}

// readKeys checks and reads a key file. It follows symbolic links, because the files in a
// mounted Kubernetes Secret are links.
func readKeys(path string) (text string, keys []key, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", nil, err
	}
	groups, err := os.Getgroups()
	if err != nil {
		return "", nil, err
	}
	stat := info.Sys().(*syscall.Stat_t)
	if err := checkAccess(info.Mode(), int(stat.Uid), os.Geteuid(), slices.Contains(append(groups, os.Getegid()), int(stat.Gid))); err != nil {
		return "", nil, err
	}
	if text, err = input.ReadText(path, maxFileBytes); err != nil {
		return "", nil, err
	}
	keys, err = parseKeys(text)
	return text, keys, err
}

// checkAccess refuses a file that other users can read or change. inGroup is true if the
// user is a member of the file's group.
func checkAccess(mode fs.FileMode, owner, user int, inGroup bool) error {
	switch {
	case !mode.IsRegular():
		return errors.New("the path is not a regular file: check --key-file")
	case owner != user && owner != 0:
		return fmt.Errorf("the file belongs to user %d, but this process runs as user %d: run the command as the owner, or change the owner with chown", owner, user)
	case mode.Perm() == 0o440 && owner == 0 && inGroup:
		return nil // the kubelet gives a Secret this mode if the pod has an fsGroup
	case mode.Perm()&0o077 != 0:
		return fmt.Errorf("the mode %04o gives other users access: run `chmod 600` on the file, or mount the Secret with defaultMode 0400", mode.Perm())
	}
	return nil
}
