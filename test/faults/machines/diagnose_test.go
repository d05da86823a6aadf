//go:build vm

package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
	"github.com/tarn-csi/tarn/test/vm"
)

// endOfJournal prints enough lines to cover a takeover and the return of the other host.
const endOfJournal = "journalctl --no-pager --lines 500"

// diagnose logs the state of all machines after a failure.
func (c *cluster) diagnose() {
	for _, g := range c.guests() {
		out, err := g.try("set +e; cat /proc/drbd; crm_mon -1rf; " + endOfJournal + "; [ -d /run/systemd/system ] || dmesg | tail -n 30; true")
		c.t.Logf("--- %s: %v\n%s", g.name, err, out)
	}
}

func (c *cluster) keepGuests() {
	if os.Getenv("TARN_KEEP") == "" {
		return
	}
	mark := filepath.Join(c.dir, "keep")
	c.node.must(os.WriteFile(mark, nil, 0o600))
	fmt.Printf("the guests keep running for an hour, or until you remove %s\n", mark)
	poll.Within(time.Hour).Until(c.t, "the removal of "+mark, func() bool {
		_, err := os.Stat(mark)
		return err != nil
	})
}

// logLastBoots boots each machine that is down and has a root disk, and logs the journal of its previous boot.
// That changes the cluster, so it comes after any other inspection.
func (c *cluster) logLastBoots() {
	for _, g := range c.guests() {
		if _, err := g.try("true"); !vm.IsGone(err) || !slices.Contains(g.flags, "--root") {
			continue
		}
		g.kill()
		var out string
		err := g.tryBoot()
		if err == nil {
			out, err = g.try(endOfJournal + " --boot -1")
		}
		c.t.Logf("--- %s, previous boot: %v\n%s", g.name, err, out)
	}
}
