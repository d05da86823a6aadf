package node

import (
	"context"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// readLog records how the service reads the mount table and the disk.
type readLog struct {
	Mounter
	Filesystems
	reads []string
}

func (l *readLog) Mounts(ctx context.Context) ([]mount.Info, error) {
	l.reads = append(l.reads, "table")
	return l.Mounter.Mounts(ctx)
}

func (l *readLog) At(ctx context.Context, target string) ([]mount.Info, error) {
	l.reads = append(l.reads, "path")
	return l.Mounter.At(ctx, target)
}

func (l *readLog) Probe(ctx context.Context, device string) (mount.Content, error) {
	l.reads = append(l.reads, "disk")
	return l.Filesystems.Probe(ctx, device)
}

func (l *readLog) Grow(ctx context.Context, device, path string, probed mount.Geometry) (bool, error) {
	if probed == (mount.Geometry{}) {
		l.reads = append(l.reads, "disk")
	}
	return l.Filesystems.Grow(ctx, device, path, probed)
}

func TestStageReadsEverythingOnce(t *testing.T) {
	for name, c := range map[string]struct {
		content string
		size    int64
		grows   int
	}{
		"blank":     {},
		"formatted": {content: "ext4", size: 100 * mib},
		"too small": {content: "ext4", size: 50 * mib, grows: 1},
	} {
		e := newEnv(t)
		v := e.disk("pvc-1", ext4())
		v.lun.Content, v.lun.FSSize = c.content, c.size
		log := &readLog{Mounter: e.s.mounter, Filesystems: e.s.filesystems}
		e.s.mounter, e.s.filesystems = log, log
		must(t, e.stage(v.stageRequest()))
		if want := []string{"table", "disk"}; !slices.Equal(log.reads, want) {
			t.Errorf("%s: read %q, want %q", name, log.reads, want)
		}
		if e.count("grow") != c.grows || v.lun.FSSize != v.lun.Size {
			t.Errorf("%s: size %d of %d, effects %v", name, v.lun.FSSize, v.lun.Size, e)
		}
	}
}

// staleTable adds a mount to the first table that it returns.
type staleTable struct {
	Mounter
	gone []mount.Info
}

func (s *staleTable) Mounts(ctx context.Context) ([]mount.Info, error) {
	table, err := s.Mounter.Mounts(ctx)
	table, s.gone = append(table, s.gone...), nil
	return table, err
}

// Another volume is unstaged during the login, and the new disk gets its device number.
func TestStageFormatsADiskWithAReusedDeviceNumber(t *testing.T) {
	e := newEnv(t)
	other, v := e.disk("other", ext4()), e.disk("new", ext4())
	must(t, e.stage(other.stageRequest()))
	gone, err := e.At(t.Context(), other.staging)
	must(t, err)
	must(t, e.unstage(other, other.staging))

	gone[0].Minor += 16 // the fake numbers its disks in turn
	e.s.mounter = &staleTable{e.s.mounter, gone}
	must(t, e.stage(v.stageRequest()))
	if now, err := e.At(t.Context(), v.staging); err != nil || len(now) != 1 || now[0].Minor != gone[0].Minor {
		t.Fatalf("the disk of %+v did not get the number of %+v: %v", now, gone, err)
	}
}
