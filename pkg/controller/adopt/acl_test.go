package adopt_test

import (
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/adopt"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestAdoptWarnsOfACLsThatLinuxIgnores(t *testing.T) {
	for acltype, wantsWarning := range map[string]bool{"nfsv4": true, "posix": false} {
		e := rig.New(t)
		makeHome(e, "tank/old", zfs.Setting{Name: "refquota", Value: "67108864"}, zfs.Setting{Name: "acltype", Value: acltype})
		for _, isDryRun := range []bool{true, false} {
			var warnings string
			request := adopt.Request{Dataset: "tank/old", Protocol: volume.NFS, Name: "new", DryRun: isDryRun, Warn: func(line string) { warnings += line }}
			_, err := e.PassiveService().NewAdopter(e.Devices()).Adopt(t.Context(), request)
			rig.Must(t, err)
			if strings.Contains(warnings, "NFSv4 ACLs") != wantsWarning {
				t.Errorf("%s, dry run %t: got the warnings %q", acltype, isDryRun, warnings)
			}
		}
	}
}
