//go:build vm

package lab

import (
	"fmt"

	"github.com/tarn-csi/tarn/test/lab/transcript"
)

// Compare runs a block of the page, and expects the output that the block shows. Each command must exit with status.
// A difference fails the test but does not stop it, so that one run finds all stale output.
func (c *Cluster) Compare(g *Guest, section string, n, status int) {
	c.T.Helper()
	var comparer transcript.Comparer
	for _, entry := range c.block(section, n).Entries() {
		out := g.Sh(fmt.Sprintf("status=0; { %s; } 2>&1 | tee /dev/stderr || status=$?; [ $status = %d ]", comparer.Adapt(entry.Input), status))
		if err := comparer.Compare(entry.Output, out); err != nil {
			c.T.Errorf("%s: $ %s\n%v", section, entry.Input, err)
		}
	}
}
