//go:build guest

package zfs_test

import (
	"context"
	"io"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// The contract rules would also pass if each request fell back to zfs(8).
func TestGuestModuleNeedsNoProcess(t *testing.T) {
	w := guestWorld(t)
	samples, root, key := w.lookupSamples(), w.at("root"), zfs.NewKey()
	w.must(w.Create(t.Context(), zfs.Spec{Name: root, Key: key}), w.UnloadKey(t.Context(), root))
	log := logrus.New()
	log.SetOutput(io.Discard)
	c, err := zfs.New(run.New(log, func(_ context.Context, child run.Child, _ error) { t.Errorf("started %s", child.Line) }), stepTimeout)
	w.must(err)
	c.UseModule()
	for _, name := range samples {
		_, _, err := c.GetWithParent(t.Context(), name)
		w.works(err)
	}
	for _, name := range []string{guestPool, w.at("zvol")} {
		_, err := c.Space(t.Context(), name)
		w.works(err)
	}
	_, err = c.Space(t.Context(), w.at("none/child"))
	w.fails(err, zfs.ErrNotExist)
	_, err = c.ScanChildren(t.Context(), w.parent, func(zfs.Dataset) {})
	w.works(err)
	w.works(c.LoadKey(t.Context(), root, key))
	equal(w, "the key is missing", w.get(root).KeyMissing(), false)
}
