//go:build guest

package backup

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

const (
	password  = "dummy-password"
	accessKey = "dummy-access"
	secretKey = "dummy-secret"
)

// tools returns where the guest has mounted the result of hack/backup-tools.
func tools(t *testing.T) string {
	found, err := filepath.Glob("/mnt/*/restic")
	if len(found) != 1 {
		t.Fatalf("the guest needs one restic, but has %q: %v", found, err)
	}
	return filepath.Dir(found[0])
}

// target is a repository behind a server on the loopback interface.
type target struct {
	t *testing.T
	// dir holds the repository's files.
	dir               string
	protocol, address string
	// settings has further keys of the target's configuration.
	settings string
	// reload restarts a server, which has cached the list of files.
	reload func()
}

// newStore returns an empty repository on its own filesystem.
func newStore(t *testing.T) *target {
	root := t.TempDir()
	realhost.Sh(t, "mount", "-t", "tmpfs", "store", root)
	t.Cleanup(func() { realhost.Sh(t, "umount", "--lazy", root) })
	s := &target{t: t, dir: filepath.Join(root, "bucket")}
	s.reset()
	return s
}

// reset installs an empty repository whose key has the lowest cost of scrypt. A key from `restic init` would
// add seconds to each start of restic on an emulated processor.
func (s *target) reset() {
	check(s.t, os.RemoveAll(s.dir), os.CopyFS(s.dir, os.DirFS("testdata/repository")))
}

func (s *target) serveS3() *target {
	return s.serve("s3", "s3", "--auth-key", accessKey+","+secretKey, "--etag-hash", "")
}

func (s *target) serve(protocol string, args ...string) *target {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	check(s.t, err)
	s.protocol, s.address = protocol, free.Addr().String()
	check(s.t, free.Close())
	args = slices.Concat([]string{"serve"}, args, []string{"--config", "", "--addr", s.address, filepath.Dir(s.dir)})
	stop := func() {}
	s.t.Cleanup(func() { stop() })
	s.reload = func() {
		stop()
		server := exec.Command(tools(s.t)+"/rclone", args...)
		check(s.t, server.Start())
		stop = func() { server.Process.Kill(); server.Wait() }
		patiently.Retry(s.t, "rclone to listen", func() error {
			conn, err := net.Dial("tcp", free.Addr().String())
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	s.reload()
	return s
}

func (s *target) repository() string {
	if s.protocol == "" {
		return s.dir
	}
	return s.protocol + ":http://" + s.address + "/bucket"
}

const secrets = "RESTIC_PASSWORD=" + password + "\nAWS_ACCESS_KEY_ID=" + accessKey + "\nAWS_SECRET_ACCESS_KEY=" + secretKey + "\nAWS_DEFAULT_REGION=us-east-1\n"

// commonSettings precedes the settings of each target.
var commonSettings string

// configure writes the secrets and the configuration into dir, and returns the path of the latter.
func (s *target) configure(dir string) string {
	text := fmt.Sprintf("backup: {restic: %s/restic, targets: [{name: offsite, repository: %q, secrets: %s/offsite.env, %s}]}\n", tools(s.t), s.repository(), dir, commonSettings+s.settings)
	text += realdaemon.SettingsFor(realdaemon.DiskProtocol())
	check(s.t, os.WriteFile(dir+"/offsite.env", []byte(secrets), 0o600), os.WriteFile(dir+"/tarn.yaml", []byte(text), 0o600))
	return dir + "/tarn.yaml"
}
