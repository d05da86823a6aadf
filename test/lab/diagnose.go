//go:build vm

package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/test/lab/vm"
	"github.com/tarn-csi/tarn/test/poll"
)

// endOfJournal prints enough lines to cover a takeover and the return of the other host.
const endOfJournal = "journalctl --no-pager --lines 500"

// diagnose logs the state of all machines after a failure.
func (c *Cluster) diagnose() {
	for _, g := range c.Guests() {
		out, err := g.Try("set +e; cat /proc/drbd; crm_mon -1rf; " + endOfJournal + "; [ -d /run/systemd/system ] || dmesg | tail -n 30; true")
		c.T.Logf("--- %s: %v\n%s", g.Name, err, out)
	}
}

func (c *Cluster) keepGuests() {
	if os.Getenv("TARN_KEEP") == "" {
		return
	}
	mark := filepath.Join(c.Dir, "keep")
	c.Node.Must(os.WriteFile(mark, nil, 0o600))
	fmt.Printf("the guests keep running for an hour, or until you remove %s\n", mark)
	poll.Within(time.Hour).Until(c.T, "the removal of "+mark, func() bool {
		_, err := os.Stat(mark)
		return err != nil
	})
}

// logLastBoots boots each machine that is down and has a root disk, and logs the journal of its previous boot.
// That changes the cluster, so it comes after any other inspection.
func (c *Cluster) logLastBoots() {
	for _, g := range c.Guests() {
		if _, err := g.Try("true"); !vm.IsGone(err) || !slices.Contains(g.Flags, "--root") {
			continue
		}
		g.Kill()
		var out string
		err := g.TryBoot()
		if err == nil {
			out, err = g.Try(endOfJournal + " --boot -1")
		}
		c.T.Logf("--- %s, previous boot: %v\n%s", g.Name, err, out)
	}
}
