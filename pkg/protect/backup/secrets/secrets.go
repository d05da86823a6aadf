// Package secrets reads the password and the credentials of a backup target. It caches nothing,
// and no error quotes the content of a file.
package secrets

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
)

const (
	// CAFile is the entry with the CA of the server's certificate.
	CAFile = "ca.crt"
	// maxFileBytes is the limit of a Kubernetes Secret.
	maxFileBytes = 1 << 20
)

// fileVariables take the path of a file. In a directory, the variable's own file can be that file.
var fileVariables = []string{"AWS_SHARED_CREDENTIALS_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "RCLONE_CONFIG", "RESTIC_TLS_CLIENT_CERT"}

// Values holds the secrets of one target.
type Values struct {
	Env map[string]string
	// CA holds the PEM certificates that sign the server's certificate. It can be empty.
	CA []byte
	// IsExposed is true if the permissions let every user read a secret.
	IsExposed bool

	isPasswordQuoted bool
}

// Source is a file of NAME=VALUE lines, or a directory with one file for each variable. It is safe
// for concurrent use.
type Source struct {
	path string
	// root stays open, so that the files of a container remain readable after a chroot.
	root *os.File
	err  error
}

// Open returns the source at an absolute path, which need not exist yet. In a container, call Open
// before the chroot. A path that the container lacks is a path on the host.
func Open(path string) *Source {
	root, err := os.Open("/")
	return &Source{path, root, err}
}

// Read returns the current secrets.
func (s *Source) Read() (Values, error) {
	prefix := s.prefix()
	v, err := read(prefix + s.path)
	if err = errors.Join(s.err, err); err != nil {
		return Values{}, fault.New(fault.Precondition, "cannot read the secrets in %s: %s", s.path, strings.ReplaceAll(err.Error(), prefix, ""))
	}
	return v, nil
}

// prefix returns a path of the former root directory if the secrets are there, or "". Child
// processes can use that path too.
func (s *Source) prefix() string {
	prefix := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), s.root.Fd())
	if _, err := os.Stat(prefix + s.path); err != nil {
		return ""
	}
	return prefix
}

func read(path string) (v Values, err error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return v, errors.New("the file does not exist: create it with mode 0600 and the line RESTIC_PASSWORD=PASSWORD")
	case err != nil:
		return v, err
	case info.IsDir():
		v, err = readDirectory(path)
		v.IsExposed = v.IsExposed && info.Mode()&0o001 != 0
	default:
		v, err = readLines(path)
	}
	if err == nil && v.Env[passwordVariable]+v.Env[passwordFileVariable]+v.Env[passwordCommandVariable] == "" {
		err = errors.New("RESTIC_PASSWORD is missing or empty: add it to the file or the Secret")
	}
	// Files for other tools often name a repository, but only the configuration selects it.
	delete(v.Env, "RESTIC_REPOSITORY")
	delete(v.Env, "RESTIC_REPOSITORY_FILE")
	return v, err
}

func readLines(path string) (Values, error) {
	text, isExposed, err := readFile(path)
	if err != nil {
		return Values{}, err
	}
	v, err := parse(text)
	v.IsExposed = isExposed
	return v, err
}

func readFile(path string) (text string, isExposed bool, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", false, err
	}
	if !info.Mode().IsRegular() { // a pipe would block
		return "", false, fmt.Errorf("%s is not a regular file", path)
	}
	text, err = input.ReadText(path, maxFileBytes)
	if err == nil && !isText(text) {
		err = fmt.Errorf("%s is not UTF-8 text: save it as UTF-8", path)
	}
	return text, info.Mode()&0o004 != 0, err
}

// readDirectory skips names such as the kubelet's ..data and an editor's RESTIC_PASSWORD~.
func readDirectory(dir string) (Values, error) {
	v := Values{Env: map[string]string{}}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		name, path := e.Name(), filepath.Join(dir, e.Name())
		if e.IsDir() || name != CAFile && !namePattern.MatchString(name) {
			continue
		}
		text, isExposed, err := readFile(path)
		value := strings.TrimSpace(text) // as restic reads a password file
		switch {
		case err != nil:
			return v, err
		case name == CAFile:
			if v.CA = []byte(text); !x509.NewCertPool().AppendCertsFromPEM(v.CA) {
				return v, fmt.Errorf("%s contains no certificate in PEM format", CAFile)
			}
			continue
		case quotedPattern.MatchString(value):
			// The same line would give one password in a Secret, and another in a file or a shell.
			return v, fmt.Errorf("%s is enclosed in quotes, which kubectl's --from-env-file keeps: remove them", name)
		case slices.Contains(fileVariables, name) && value != "" && !filepath.IsAbs(value):
			value = path
		}
		v.Env[name], v.IsExposed = value, v.IsExposed || isExposed
	}
	return v, err
}
