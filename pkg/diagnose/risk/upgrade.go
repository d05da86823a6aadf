package risk

import (
	"fmt"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// OfOlderHosts returns the risk that each pool has while other hosts are not known to be upgraded. pending has their directories.
func OfOlderHosts(pending []string, pools []report.Pool) (list []status.Risk) {
	for _, p := range pools {
		r := status.Risk{Subject: "version of the other hosts", Pool: p.Name, Summary: "a host that is not upgraded"}
		if len(pending) > 0 {
			r.Cause = fmt.Sprintf("the host at %s has not answered with version 0.7.0 or later, so a lost node that returns could overwrite the data", volume.ShortList(pending))
			r.Advice = "upgrade and start Tarn on that host, or remove the host from the settings; until then, reboot a lost node before you remove its taint"
			r.Volumes = volumesOf(p, report.Volume.Published)
		}
		list = append(list, r)
	}
	return list
}
