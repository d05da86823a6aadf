package rebind

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestInitAndCheckAskForAName(t *testing.T) {
	wantRequest := func(s *site, want bool) {
		s.t.Helper()
		scope := backup.Scope{Target: s.target}
		created, err := s.backups.Init(s.t.Context(), backup.InitRequest{Scope: scope}, silent)
		rig.Must(s.t, err)
		reviewed, err := s.backups.Review(s.t.Context(), scope, silent)
		rig.Must(s.t, err)
		for _, r := range []backup.Result{created, reviewed} {
			if strings.Contains(strings.Join(r.Warnings, " "), "side by side") != want {
				s.t.Errorf("the installation %q gets the warnings %q", s.installation, r.Warnings)
			}
		}
	}
	withOrders(t, "", func(s *site) {
		other := s.newSite("")
		wantRequest(other, false)
		rig.Must(s.t, other.try(other.request(s.newName("pvc"), "csi.storage.k8s.io/pvc/name", "other"), ""))
		s.sleep(2, other)
		wantRequest(s, true)
		wantRequest(s.newSite("production"), false)
	})
}
