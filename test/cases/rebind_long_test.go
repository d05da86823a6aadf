//go:build guest && long

package cases

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// addVolumes creates the volumes of further claims, without devices.
func (h *rebindHost) addVolumes(from, to int) {
	var creators errgroup.Group
	creators.SetLimit(16)
	for i := from; i < to; i++ {
		name := fmt.Sprint("other-", i)
		args := []string{"create", "-s", "-V", "1M"}
		for _, property := range []string{
			"volmode=none", "tarn:name=" + record.EncodeName(name), "tarn:uuid=" + volume.NewUUID(), "tarn:protocol=iscsi", "tarn:size=1048576",
			`tarn:request={"parameters":{"protocol":"iscsi"}}`, "tarn:owner=" + record.OwnerSettings(volume.Owner{Namespace: "shop", Claim: name})[0].Value,
		} {
			args = append(args, "-o", property)
		}
		creators.Go(func() error { return realhost.Run("zfs", append(args, h.parent+"/"+name)...) })
	}
	step(h.t, creators.Wait())
}

// timeRebinds returns the shortest of several times for a rebind from the pool and one from the trash.
func (h *rebindHost) timeRebinds(protocol string) time.Duration {
	var times []time.Duration
	for range 5 {
		h.claim(protocol).remove()
		start := time.Now()
		h.claim(protocol)
		h.claim(protocol)
		times = append(times, time.Since(start))
	}
	return slices.Min(times)
}

func TestRebindTimeIsFlat(t *testing.T) {
	h := startRebindHost(t, "crowd", 1024*mib)
	h.ReadyTimeout = time.Hour
	among := func(from, to int) (share, disk time.Duration) {
		h.Kill()
		h.addVolumes(from, to)
		logged := len(h.Log())
		step(t, h.Start(t.Context()))
		poll.Within(time.Hour).Until(t, "the first reconcile", func() bool { return strings.Contains(h.Log()[logged:], "reconcile ended") })
		share, disk = h.timeRebinds(volume.NFS), h.timeRebinds(volume.ISCSI)
		t.Logf("two rebinds among %d volumes: %s over NFS, %s over iSCSI", to, share, disk)
		return share, disk
	}
	fewShare, fewDisk := among(0, 200)
	if share, disk := among(200, 2000); share > 2*fewShare || disk > 2*fewDisk {
		t.Error("a rebind takes more than twice as long in the larger pool")
	}
}
