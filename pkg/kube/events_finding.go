package kube

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

// ReasonRecovered is the reason of the event for a resolved problem. Package status has the other reasons.
const ReasonRecovered = "Recovered"

// Finding is a status.Result in the form for events. Hosts send it to routers of any version.
type Finding struct {
	Key string `json:"Key"`
	// Volume is nil unless the subject is a volume.
	Volume *report.Entry `json:"Volume"`
	// The subject is healthy if Unknown is false and Reason is empty.
	Unknown bool   `json:"Unknown"`
	Reason  string `json:"Reason"`
	Message string `json:"Message"`
	// Prefix starts the message of each event, including that of the recovery.
	Prefix string `json:"Prefix"`
}

func (f Finding) isHostWide() bool { return f.Volume == nil }

// Findings converts results for a Recorder.
func Findings(results status.Results) []Finding {
	list := make([]Finding, len(results))
	for i, r := range results {
		list[i] = Finding{Key: r.Key, Volume: r.Volume, Unknown: r.IsUnknown, Reason: string(r.Reason), Message: r.Text()}
		// All subjects but volumes share one pod, so their events must name them.
		isNamed := r.Reason != "" && strings.Contains(strings.ReplaceAll(r.Message, `"`, ""), r.Subject)
		if r.Volume == nil && r.Subject != "" && !isNamed {
			list[i].Prefix = r.Subject + ": "
		}
	}
	return list
}
