//go:build guest && long

package cases

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// A pool that fails or is imported late does not affect the other pool, even if the daemon
// restarts. When it recovers, its volumes are served without a restart or an RPC.
func TestOnePoolOfTwoFails(t *testing.T) {
	frail := realhost.NewBreakablePool(t, "frail", "-m", filepath.Join(host.Daemon.Dir, "frail-m"))
	filePool(t, "sound")
	realhost.Sh(t, "zfs", "create", "frail/csi")
	realhost.Sh(t, "zfs", "create", "sound/csi")
	d := startDaemon(t, "two", "frail=frail/csi,sound=sound/csi", func() error {
		frail.Heal()
		return realhost.Run("zpool", "destroy", "sound")
	})
	p := inV1(daemonConn{d})
	in := func(pool, protocol string) *vol {
		t.Helper()
		r := creation(pool+"-"+protocol, protocol, 32*mib, asFilesystem(""))
		r.Parameters["pool"] = pool
		return newVol(t, p, r)
	}
	published := []*vol{in("frail", "nfs"), in("frail", "iscsi"), in("sound", "nfs"), in("sound", "iscsi")}
	for k, v := range published {
		v.up()
		write(t, v.data(), "kept in "+v.word)
		if k < 2 { // unused during the pool's outage
			v.nodeUnpublish()
			v.unstage()
		}
	}
	share := filepath.Join(host.Daemon.Dir, "frail-m/csi/frail-nfs")
	works := func(when, name string) {
		t.Helper()
		start := time.Now()
		must[*csi.ProbeResponse](t, "Probe")(p.Probe(soon(t), &csi.ProbeRequest{}))
		for _, protocol := range []string{"nfs", "iscsi"} {
			r := creation(name+"-"+protocol, protocol, 32*mib, asFilesystem(""))
			r.Parameters["pool"] = "sound"
			v := newVol(t, p, r)
			v.up()
			write(t, v.data(), "works")
			v.down()
		}
		for _, v := range published[2:] {
			wantText(t, v.data(), "kept in "+v.word)
		}
		t.Logf("%s: two lives took %s", when, time.Since(start).Round(time.Millisecond))
	}
	refused := func(when string) {
		t.Helper()
		for _, v := range published[:2] {
			wantCode(t, when+": delete", v.tryRemove(), `"frail"`, codes.Unavailable)
			_, err := p.ControllerPublishVolume(soon(t), v.publishRequest())
			wantCode(t, when+": publish", err, `"frail"`, codes.Unavailable)
		}
	}
	works("undisturbed", "before")

	frail.Break()
	writer := exec.Command("zfs", "set", "tarn-test:x=1", "frail") // triggers the suspension and may hang until the pool recovers
	step(t, writer.Start())
	poll.Until(t, "the pool is suspended", frail.Suspended)
	works("suspended", "suspended")
	refused("suspended")
	d.Kill()
	step(t, d.Start(soon(t)))
	works("started while it is suspended", "started")
	refused("started while it is suspended")

	frail.Heal()
	_ = writer.Wait() // the result does not matter
	poll.Retry(t, "the pool that is back is used", published[1].tryUnpublish)
	d.Kill()
	realhost.ExportPool(t, "frail", "-u", "127.0.0.1:"+share)
	step(t, d.Start(soon(t)))
	works("not imported", "away")
	refused("not imported")
	realhost.Sh(t, "zpool", "import", "-o", "cachefile=none", "-d", "/dev/mapper", "frail")
	poll.Retry(t, "its volume is served without a call", published[0].tryStage)
	poll.Retry(t, "its other volume is published again", func() error {
		_, err := p.ControllerPublishVolume(soon(t), published[1].publishRequest())
		return err
	})
	if twice := strings.Count(realhost.Sh(t, "cat", "/proc/self/mounts"), "frail/csi "); twice != 1 {
		t.Errorf("the parent is mounted %d times", twice)
	}
	for _, v := range published {
		if strings.HasPrefix(v.word, "frail") {
			v.publish()
			v.stage()
			v.nodePublish()
		}
		wantText(t, v.data(), "kept in "+v.word)
		v.down()
	}
}
