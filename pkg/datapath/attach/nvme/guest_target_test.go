//go:build guest

package nvme

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	configfs    = "/sys/kernel/config/nvmet/"
	volumeBytes = 64 << 20
)

var ports = map[string]string{portalA: configfs + "ports/901/", portalB: configfs + "ports/902/"}

// served is a loop device behind the kernel's target. The tests configure that target themselves, to
// make the mistakes that Tarn's exporter avoids.
type served struct {
	subject
	file, loop, subsystem, host string
}

// serve exports a volume. An empty subsystem keeps both portals listening until the test ends.
func serve(t *testing.T, portals ...string) *served {
	if os.Getenv("TARN_GUEST") != "1" {
		t.Fatal("these tests change the machine: run them in a guest (hack/guest-tests)")
	}
	realhost.Sh(t, "modprobe", "-a", "nvmet_tcp", "loop")
	s := &served{file: t.TempDir() + "/disk"}
	s.t, s.a = t, New(run.New(logrus.New()), testConfig())
	s.target = s.a.cfg.Names.Target(fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()), 1)
	s.target.Portals = portals
	s.subsystem, s.host = configfs+"subsystems/"+s.target.NQN, configfs+"hosts/"+s.target.Initiator
	must(t, errors.Join(os.WriteFile(s.file, nil, 0o600), os.Truncate(s.file, volumeBytes)))
	s.loop = strings.TrimSpace(realhost.Sh(t, "losetup", "--find", "--show", s.file))
	t.Cleanup(func() { realhost.Sh(t, "losetup", "--detach", s.loop) })
	if _, err := os.Stat(ports[portalA]); err != nil {
		s.listen()
	}
	u := s.target.Serial
	s.create(s.host)
	s.create(s.subsystem)
	s.create(s.subsystem+"/namespaces/1", "device_path", s.loop, "device_uuid", u[:8]+"-"+u[8:12]+"-"+u[12:16]+"-"+u[16:20]+"-"+u[20:], "enable", "1")
	// The kernel can release a removed namespace late, and warns if it is still enabled (nvmet_subsys_free).
	t.Cleanup(func() { must(t, os.WriteFile(s.subsystem+"/namespaces/1/enable", []byte("0"), 0)) })
	s.link(s.host, s.subsystem+"/allowed_hosts/"+s.target.Initiator)
	for _, portal := range portals {
		s.open(portal)
	}
	t.Cleanup(func() {
		must(t, s.a.Detach(context.Background(), s.target))
		s.wantNothingLeft()
		s.close(portalA)
		s.close(portalB)
	})
	return s
}

func (s *served) listen() {
	s.create(configfs + "subsystems/empty")
	for portal, dir := range ports {
		p := netip.MustParseAddrPort(portal)
		family := map[bool]string{true: "ipv4", false: "ipv6"}[p.Addr().Is4()]
		s.create(dir, "addr_trtype", "tcp", "addr_adrfam", family, "addr_traddr", p.Addr().String(), "addr_trsvcid", fmt.Sprint(p.Port()))
		s.link(configfs+"subsystems/empty", dir+"subsystems/empty")
	}
}

func (s *served) create(dir string, namesAndValues ...string) {
	must(s.t, os.Mkdir(dir, 0o755))
	s.t.Cleanup(func() { must(s.t, os.Remove(dir)) })
	for i := 0; i < len(namesAndValues); i += 2 {
		must(s.t, os.WriteFile(dir+"/"+namesAndValues[i], []byte(namesAndValues[i+1]), 0))
	}
}

func (s *served) link(to, at string) {
	must(s.t, os.Symlink(to, at))
	s.t.Cleanup(func() { must(s.t, os.Remove(at)) })
}

func (s *served) open(portal string) {
	must(s.t, os.Symlink(s.subsystem, ports[portal]+"subsystems/"+s.target.NQN))
}

// close ends the connections at a portal, which then refuses the subsystem.
func (s *served) close(portal string) {
	must(s.t, os.RemoveAll(ports[portal]+"subsystems/"+s.target.NQN))
}

// cut drops a portal's packets in both directions.
func (s *served) cut(portal string) (mend func()) {
	family := map[string]string{portalA: "ip", portalB: "ip6"}[portal]
	realhost.Sh(s.t, "nft", "add table "+family+" tarncut { chain in { type filter hook input priority 0; tcp dport 14420 drop; tcp sport 14420 drop; }; }")
	mend = sync.OnceFunc(func() { realhost.Sh(s.t, "nft", "delete table "+family+" tarncut") })
	s.t.Cleanup(mend)
	return mend
}

func (s *served) awaitLoss() {
	poll.Until(s.t, "the loss of all paths", func() bool { return !s.all().work() })
}

func (s *served) awaitRestored(layout string) {
	s.t.Helper()
	poll.Retry(s.t, layout, func() error {
		if err := s.a.RestorePaths(s.t.Context(), s.target); err != nil || s.layout() != layout {
			return fmt.Errorf("got %q, %v", s.layout(), err)
		}
		return nil
	})
}

// startWrite writes and syncs a record. The result waits for it, and verifies it on the target.
func (s *served) startWrite(device string) (wait func() error) {
	record, done := bytes.Repeat(fmt.Appendf(nil, "%016x", rand.Uint64()), 256), make(chan error, 1)
	f, err := os.OpenFile(device, os.O_WRONLY, 0)
	if err != nil {
		return func() error { return err }
	}
	go func() {
		_, err := f.Write(record)
		done <- errors.Join(err, f.Sync(), f.Close())
	}()
	return func() error {
		select {
		case err = <-done:
		case <-time.After(poll.DefaultLimit):
			s.t.Fatalf("the write still waits, with %q", s.layout())
		}
		if err == nil && !bytes.Equal(s.stored(0), record) {
			s.t.Fatal("a synced record is not on the target")
		}
		return err
	}
}

func (s *served) stored(offset int64) []byte {
	f, block := value(os.Open(s.file)), make([]byte, 4096)
	defer f.Close()
	value(f.ReadAt(block, offset))
	return block
}
