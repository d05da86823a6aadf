//go:build guest && long

package comeback

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// A restarted iscsid wants each session to log in again before it allows a logout.
func TestANodeRecoversAfterARestartOfIscsid(t *testing.T) {
	for name, k := range map[string]struct {
		kind
		settings
	}{"OnePath": {iscsiExt4, settings{}}, "TwoPathsAndDirectory": {iscsiExt4, settings{twoPaths: true, directory: true}}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, "iscsi", k.settings)
			v := s.create("lost", k.kind)
			v.up(oldPod)
			must(t, v.write(v.target(oldPod), initial))
			w := story{kind: k.kind}.cutOff(v)
			must(t, v.unpublish())
			realhost.Sh(t, "pkill", "--exact", "iscsid")
			poll.Until(t, "the end of iscsid", func() bool { return realhost.Run("pgrep", "--exact", "iscsid") != nil })
			realhost.Sh(t, inRepository(t, "hack/vm/services"), "start", "iscsi")
			s.mend()

			v.publish()
			if k.directory {
				w.wantFailure(5 * time.Minute) // iscsid waits a minute for each session before it adopts the next
				must(t, v.stopPod(oldPod))
			}
			poll.Retry(t, "the new pod", func() error { return v.startPod(newPod) })
			w.wantFailure(time.Minute)
			v.finishNewPod()
		})
	}
}
