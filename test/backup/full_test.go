//go:build guest && long

package backup

import (
	"fmt"
	"path/filepath"
	"testing"
)

func TestForgetMakesRoomInAFullTarget(t *testing.T) {
	s := newStore(t)
	s.settings = "timeout: 15s"
	h := newHost(t, s)
	old, data := h.create("old", "nfs", 16*mib), h.create("data", "nfs", 16*mib)
	check(t, writeAt(old.file(), 0, random(4*mib)))
	h.backup("run shop/old", 1)
	h.backup("run shop/data", 1)
	old.remove()
	h.sh("mount", "-o", fmt.Sprint("remount,size=", 6*mib), filepath.Dir(s.dir))
	check(t, writeAt(data.file(), 0, random(3*mib)))
	h.refuses("backup run shop/data", "space")
	h.tarn("backup forget shop/old --yes")
	if _, err := h.try("backup run shop/data"); err != nil {
		t.Error("the backup still fails after 4 MiB were forgotten:", err)
	}
}
