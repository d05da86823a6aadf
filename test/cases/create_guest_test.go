//go:build guest

package cases

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// No DeleteVolume follows a final error, so the pool must be as it was.
func TestAFailedCreateVolumeLeavesNothing(t *testing.T) {
	p := inV1(daemonConn{ownDaemon(t, "rollback")})
	parent := host.Pool.Name + "/rollback"
	dir := filepath.Join(host.Pool.Dir, parent)
	source := must[*csi.CreateVolumeResponse](t, "CreateVolume")(p.CreateVolume(soon(t), creation("source", "nfs", 64*mib, asFilesystem("")))).GetVolume()
	data := make([]byte, 12*mib)
	_, err := rand.Read(data)
	step(t, err)
	step(t, os.WriteFile(filepath.Join(dir, "source", "data"), data, 0o600))
	datasets := func() string { return realhost.Sh(t, "zfs", "list", "-Hro", "name", "-t", "all", parent) }
	before := datasets()
	refused := func(r *csi.CreateVolumeRequest, words string, code codes.Code) {
		t.Helper()
		_, err := p.CreateVolume(soon(t), r)
		wantCode(t, r.GetName(), err, words, code)
		if after := datasets(); after != before {
			t.Errorf("%v left these datasets:\n%s", r, after)
		}
	}

	obstacle := filepath.Join(dir, "blocked", "obstacle")
	step(t, os.MkdirAll(obstacle, 0o755))
	r := creation("blocked", "nfs", 64*mib, asFilesystem(""))
	refused(r, "not empty", codes.Internal)
	r.VolumeContentSource = fromVolume(source.GetVolumeId())
	refused(r, "not empty", codes.Internal)
	if !exists(obstacle) {
		t.Error("the content of the mount point was removed")
	}

	realhost.Sh(t, "zfs", "set", "quota=16M", parent)
	r.Name, r.Parameters["cloneMode"] = "copy", "full"
	refused(r, "space", codes.ResourceExhausted)
}

// 1G is not a multiple of the block size.
func TestParallelClonesOfADecimalSize(t *testing.T) {
	const claim, rounded = 1_000_000_000, 1_000_013_824
	p := newAPI()
	source := newVol(t, p, creation("decimal", "iscsi", claim/2, asBlock()))
	_, err := source.tryExpand(claim)
	step(t, err)
	snapshot := must[*csi.CreateSnapshotResponse](t, "CreateSnapshot")(p.CreateSnapshot(soon(t),
		&csi.CreateSnapshotRequest{Name: "decimal", SourceVolumeId: source.id})).GetSnapshot()
	listed := must[*csi.ListSnapshotsResponse](t, "ListSnapshots")(p.ListSnapshots(soon(t), &csi.ListSnapshotsRequest{SourceVolumeId: source.id})).GetEntries()
	if snapshot.GetSizeBytes() != claim || len(listed) != 1 || listed[0].GetSnapshot().GetSizeBytes() != claim {
		t.Errorf("want %d bytes: created %v, listed %v", claim, snapshot, listed)
	}
	sources := []*csi.VolumeContentSource{fromSnapshot(snapshot.GetSnapshotId()), fromVolume(source.id)}
	var wg sync.WaitGroup
	for i := range 8 {
		r := creation(fmt.Sprint("decimal-", i), "iscsi", claim, asBlock())
		r.VolumeContentSource, r.Parameters = sources[i%2], nil
		if i < 2 {
			r.Parameters = map[string]string{"cloneMode": "full"}
		}
		wg.Go(func() {
			made, err := p.CreateVolume(soon(t), r)
			if err != nil || made.GetVolume().GetCapacityBytes() != rounded {
				t.Errorf("%s: %v, %v", r.GetName(), made, err)
			}
		})
	}
	wg.Wait()
	for i := range 8 {
		(&vol{t: t, p: p, id: fmt.Sprint("p/decimal-", i)}).remove()
	}
	must[*csi.DeleteSnapshotResponse](t, "DeleteSnapshot")(p.DeleteSnapshot(soon(t), &csi.DeleteSnapshotRequest{SnapshotId: snapshot.GetSnapshotId()}))
	source.remove()
}

// A blocked `zfs send` of a zvol owns the dataset, as the kernel does while it
// creates the device of a new clone.
func TestAnExpansionWaitsForABusyZvol(t *testing.T) {
	v := newVol(t, newAPI(), creation("owned", "iscsi", 16*mib, asBlock()))
	device := "/dev/zvol/" + v.dataset()
	poll.Until(t, "the device", func() bool { return exists(device) })
	realhost.Sh(t, "dd", "if=/dev/urandom", "of="+device, "bs=1M", "count=4", "conv=fsync") // more than a pipe holds
	realhost.Sh(t, "zpool", "sync", host.Pool.Name)
	realhost.Sh(t, "udevadm", "settle")
	send := exec.CommandContext(soon(t), "zfs", "send", v.dataset())
	stream, err := send.StdoutPipe()
	step(t, err)
	step(t, send.Start())
	_, err = stream.Read(make([]byte, 1))
	step(t, err)

	dir, restore := replaceTool(t, "zfs", `"$real" "$@" || { touch "$dir/refused"; exit 1; }`)
	done := make(chan error, 1)
	go func() {
		_, err := v.tryExpand(32 * mib)
		done <- err
	}()
	poll.Until(t, "a refused zfs set", func() bool { return exists(filepath.Join(dir, "refused")) })
	_, err = io.Copy(io.Discard, stream)
	step(t, errors.Join(err, send.Wait(), <-done))
	restore()
	if got := bytesOf(t, "volsize", v.dataset()); got != 32*mib {
		t.Errorf("volsize is %d", got)
	}
	v.remove()
}
