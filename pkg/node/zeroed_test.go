package node

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// watchedMkfs stores the content that the last Format was given.
type watchedMkfs struct {
	Filesystems
	last *mount.Content
}

func (f watchedMkfs) Format(ctx context.Context, device, fsType string, probed mount.Content, again bool) error {
	*f.last = probed
	return f.Filesystems.Format(ctx, device, fsType, probed, again)
}

// In each case the disk has no data, and the orchestrator repeats the first publish context.
func TestOnlyTheFirstWriterOfANewDiskSkipsZeroing(t *testing.T) {
	killMkfs := func(e *env, v *vol) {
		e.crashAt(fakenode.CrashBefore, "mkfs", func() error { return e.stage(v.stageRequest()) })
		e.Reboot()
		e.start()
	}
	for name, before := range map[string]func(*env, *vol){
		"new":              func(*env, *vol) {},
		"older controller": func(_ *env, v *vol) { delete(v.context, volume.KeyZeroed) },
		"killed mkfs":      killMkfs,
		"killed mkfs and an unstage": func(e *env, v *vol) {
			killMkfs(e, v)
			must(e.t, e.unstage(v, v.staging))
		},
		"killed mkfs of an older node": func(e *env, v *vol) {
			delete(v.context, volume.KeyZeroed)
			killMkfs(e, v)
			v.context[volume.KeyZeroed] = "true"
		},
		"raw block": func(e *env, v *vol) {
			raw := *v
			raw.cap = block()
			must(e.t, e.stage(raw.stageRequest()))
			must(e.t, e.unstage(&raw, raw.staging))
			e.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newEnv(t)
			v := e.disk("pvc-1", ext4())
			v.context[volume.KeyZeroed] = "true"
			before(e, v)
			var got mount.Content
			e.s.filesystems = watchedMkfs{e.s.filesystems, &got}
			must(t, e.stage(v.stageRequest()))
			if got.Description == "" || got.Zeroed != (name == "new") {
				t.Errorf("mkfs got %+v", got)
			}
			if marks, err := os.ReadDir(filepath.Join(e.stateDir, stagerecord.FormattedDir)); err != nil || len(marks) != 1 {
				t.Errorf("the marks are %v: %v", marks, err)
			}
		})
	}
}
