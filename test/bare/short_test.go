//go:build guest

package bare

import "testing"

// The node runs in its own mount namespace, so this also shows that a read-only mount reaches the host.
func TestNFSNeedsNoPackage(t *testing.T) {
	c := newCluster(t)
	c.conform(t, c.startNode(t, "empty", "--protocols", "nfs"), nfs, "^(lifecycle/readonly-publish|cleanup/)")
}
