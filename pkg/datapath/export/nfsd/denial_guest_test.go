//go:build guest

package nfsd_test

import (
	"context"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/poll"
)

// The test simulates mountd of nfs-utils 2.9.1 with netlink. It gives the kernel the permanent
// denial that this version sends for a volume that is not mounted.
func TestGuestDenialForALateVolumeIsReplaced(t *testing.T) {
	w := guestWorld(t)
	_, v := w.dataset("with blank")
	w.works(w.Ensure(t.Context(), v))
	f, revoked := w.openOverNFS3("127.0.0.1", "tcp", v), w.openOverNFS3("[::1]", "tcp6", v)
	w.works(w.Ensure(t.Context(), grantTo(v, "127.0.0.1")))
	var st unix.Statfs_t
	w.must(unix.Statfs(v.Source, &st))
	deny := func() {
		for _, domain := range []string{"127.0.0.1", "::1"} {
			denial := fmt.Sprintf("%s 6 \\x%08x%08x%016x %d\n", domain, uint32(st.Fsid.Val[0]), uint32(st.Fsid.Val[1]), 0, 0x7fffffff)
			w.must(os.WriteFile("/proc/net/rpc/nfsd.fh/channel", []byte(denial), 0))
		}
		equal(w, "the denied client writes", w.canWrite(f), false)
	}
	// An answer that names the container's mount would make the client wait until it expires.
	deny()
	w.works(w.inContainer(w.ReplaceDenialsHere))
	began := time.Now()
	equal(w, "the client writes", w.canWrite(f), true)
	equal(w, "the client has waited", time.Since(began) > 20*time.Second, false)

	deny()
	before := w.lastFlush()
	ctx, stop := context.WithCancel(t.Context())
	var resuming sync.WaitGroup
	resuming.Go(func() { w.Exporter.Run(ctx) })
	defer resuming.Wait()
	defer stop()
	poll.Until(t, "the client writes again", func() bool { return w.canWrite(f) })
	equal(w, "time of the last flush", w.lastFlush(), before)
	equal(w, "the revoked client writes", w.canWrite(revoked), false)
}
