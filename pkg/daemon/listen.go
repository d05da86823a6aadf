package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/config"
)

// dialTimeout limits the attempt to connect to an existing socket.
const dialTimeout = 2 * time.Second

// listen creates the CSI socket with mode 0600, replacing a stale socket. It fails if the
// socket is in use or the path is another type of file.
func listen(endpoint string) (net.Listener, error) {
	path, err := config.SocketPath(endpoint)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, err
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	l, err := (&net.ListenConfig{Control: restrictToOwner}).Listen(context.Background(), "unix", path)
	if err != nil {
		return nil, fmt.Errorf("cannot listen on the endpoint: %w", err)
	}
	return l, nil
}

// restrictToOwner sets mode 0600 on an unbound socket. bind then creates the file with that
// mode (unix_bind_bsd in net/unix/af_unix.c). Changing the umask instead would affect files
// that other goroutines create.
func restrictToOwner(_, _ string, c syscall.RawConn) error {
	var err error
	if failed := c.Control(func(fd uintptr) { err = unix.Fchmod(int(fd), 0o600) }); failed != nil {
		return failed
	}
	return err
}

func removeStale(path string) error {
	st, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if st.Mode().Type() != fs.ModeSocket {
		return fault.New(fault.Precondition, "%s exists and is not a socket: give another --endpoint", path)
	}
	c, err := net.DialTimeout("unix", path, dialTimeout)
	if err == nil {
		_ = c.Close()
		return fault.New(fault.Precondition, "another process listens on %s: stop it, or give another --endpoint", path)
	}
	if !errors.Is(err, unix.ECONNREFUSED) {
		return fmt.Errorf("cannot check for a listener on %s: %w", path, err)
	}
	return os.Remove(path)
}
