package problems

import (
	"regexp"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func wantAdvice(t *testing.T, h status.Host, reason status.Reason, pattern string) {
	t.Helper()
	for _, p := range h.Examine(time.Now()).Problems() {
		if p.Reason == reason {
			if !regexp.MustCompile(pattern).MatchString(p.Advice) {
				t.Errorf("%s: got the advice %q, want %q", reason, p.Advice, pattern)
			}
			return
		}
	}
	t.Errorf("%s is not reported", reason)
}

// A pool that was suspended lists the intact files that were read meanwhile, until a scrub.
func TestAScrubComesBeforeARestoreOfDamagedData(t *testing.T) {
	h := status.Host{Damage: []status.Damage{{Pool: "tank", Zpool: "vault", Volumes: []string{"tank/data"}}}}
	wantAdvice(t, h, status.DataDamaged, "`zpool scrub vault`.*restore only what `zpool status -v vault` still lists")
}

// The staging of a read-only volume checks nothing.
func TestFilesystemErrorsHaveARemedyForReadOnlyVolumes(t *testing.T) {
	h := status.Host{Node: &status.Node{Filesystems: map[string][]volume.Condition{"tank/data": {{Reason: "FilesystemErrors"}}}}}
	wantAdvice(t, h, status.FilesystemErrors, "mount it read-only.*e2fsck")
}
