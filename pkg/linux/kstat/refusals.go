package kstat

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/smallfile"
)

// SpaceRefusals returns how often ZFS has refused or postponed a write because of a quota or a full pool. The count
// covers all pools (dsl_dir_tempreserve_impl in dsl_dir.c).
func SpaceRefusals(root string) (uint64, error) {
	path := filepath.Join(root, "dmu_tx")
	raw, err := smallfile.Read(path)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(raw)) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] == "dmu_tx_quota" {
			return strconv.ParseUint(fields[2], 10, 64)
		}
	}
	return 0, fmt.Errorf("cannot parse %s: dmu_tx_quota is missing", path)
}
