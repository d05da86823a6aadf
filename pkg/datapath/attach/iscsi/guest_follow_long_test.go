//go:build guest && long

package iscsi

import (
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

func TestGuestSessionOutlastsRefusals(t *testing.T) {
	const next = "127.0.0.2:3262"
	export(t, size, next)
	v := newMovingVolume(t)
	v.down()
	v.announce(next)
	v.stayDown(6 * time.Second) // The portal has only another target.
	v.build(next)
	wrong := mutual
	wrong.Password = "another-password"
	v.allow(guestInitiator, &wrong)
	v.write(v.tpgt()+"/enable", "1")
	v.stayDown(6 * time.Second)
	v.write(v.tpgt()+"/acls/"+guestInitiator+"/auth/password", mutual.Password)
	v.awaitWrites("the refusals")
}

// The outage exceeds multipathd's no_path_retry (65 s), the default replacement timeout
// (120 s), and the SCSI layer's limit for the retries of a write (180 s).
func TestGuestSessionFollowsUnderMultipath(t *testing.T) {
	withMultipath(t)
	v := newMovingVolume(t)
	if !strings.HasPrefix(v.device.Path, "/dev/dm-") {
		t.Fatalf("multipathd did not claim %s", v.device.Path)
	}
	realhost.Sh(t, "multipathd", "reload", "map", strings.TrimPrefix(v.device.Path, "/dev/")) // lowers the timeout again
	v.announce()
	v.down()
	v.stayDown(200 * time.Second)
	v.serveAt("127.0.0.2:3262")
	v.announce("127.0.0.2:3262")
	v.awaitWrites("a long move")
}
