//go:build guest && long

package node

import (
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// These tests share their process with the exporters, so they hide the programs instead of
// entering another root. test/bare does that with the built daemon.
func TestGuestWithoutShellTools(t *testing.T) {
	realhost.HideShellTools(t)
	t.Run("Lifecycle", TestGuestLifecycle)
	t.Run("ReadOnly", TestGuestReadOnly)
	t.Run("Replay", TestGuestAReaderLeavesTheDiskUnchanged)
	t.Run("Expand", TestGuestExpand)
	t.Run("Clone", TestGuestALargerCloneBesideItsSource)
	t.Run("UnresponsiveServer", TestGuestQueriesToAnUnresponsiveServerTimeOut)
	t.Run("Health", TestGuestHealthOfDisks)
	t.Run("InterruptedMkfs", TestGuestAnInterruptedMkfsIsResumed)
	t.Run("Sweep", TestGuestSweep)
	t.Run("BoundKubeletDirectory", TestGuestKubeletDirectoryIsBound)
}
