//go:build guest && long && power

package backup

import (
	"flag"
	"os"
	"testing"
)

var boot = flag.Int("boot", 0, "the number of power cuts so far")

// TestBoot is one boot of TestPowerCuts. Only the files in /mnt/offsite are safe from the cut.
func TestBoot(t *testing.T) {
	const dir, offsite = "/var/tank", "/mnt/offsite/"
	h, s := &proxiedHost{}, &target{t: t, dir: offsite + "bucket"}
	check(t, os.MkdirAll(dir, 0o755), os.RemoveAll(dir+"/daemon/run")) // like /run
	h.host = hostAt(t, dir, h.guard(s.serveS3()))
	t.Cleanup(h.destroy)
	if *boot == 0 {
		s.reset()
		s.reload()
		h.sh("zpool", "create", "-o", "cachefile=none", "-m", dir+"/tank", "tank", "vda")
		h.sh("zfs", "create", h.pool.Parent())
		h.restart()
		_, contents := h.prepareFaults()
		check(t, writeAt(offsite+"data", 0, []byte(contents[0])), writeAt(offsite+"db", 0, []byte(contents[1])))
	} else {
		h.sh("zpool", "import", "-o", "cachefile=none", "tank")
		h.restart()
	}
	if *boot < len(interruptible) {
		h.begin(interruptible[*boot])
		if h.checkLogs(); !t.Failed() {
			check(t, writeAt(offsite+"cut", 0, nil), os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0))
		}
		t.Fatal("the power is still on")
	}
	tree, treeErr := os.ReadFile(offsite + "data")
	image, imageErr := os.ReadFile(offsite + "db")
	check(t, treeErr, imageErr)
	h.wantRecovery([]*claim{h.create("data", "nfs", 8*mib), h.create("db", "block", 2*mib)}, []string{string(tree), string(image)})
}
