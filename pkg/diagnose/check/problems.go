package check

import (
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/status"
)

// probedReasons lists the problems that the command also detects itself. Its result is newer than the daemon's.
var probedReasons = []status.Reason{
	status.FailoverUnknown, status.NoActiveHost, status.FailoverBlocked, status.FencingBroken, status.FencingDisabled, status.WitnessLost,
	status.WitnessVoteMissing, status.PoolWaits, status.PoolNotRedundant, status.VolatileWriteCache, status.PoolNotServed, status.PoolClaimedTwice,
}

func ofProblem(p status.Problem, isFailure bool) Finding {
	f := Finding{Name: p.Subject, Status: Warn, Found: p.Message, Advice: p.Advice, Reasons: []status.Reason{p.Reason}}
	if isFailure {
		f.Status = Fail
	}
	return f
}

// AddProblems adds the problems of the running daemon to the findings, or the error of reading them. It
// keeps one line for each subject. A critical problem is a failure. A daemon that is still starting is only a warning,
// because users run the check right after an upgrade.
func AddProblems(list []Finding, problems []status.Problem, err error) []Finding {
	if err != nil && !errors.Is(err, admin.ErrNotRunning) {
		return append(list, warn("daemon", "restart Tarn if it was upgraded, or see its log", "cannot read its problems: %v", err))
	}
	probed := slices.Clone(list)
	for _, p := range problems {
		isStarting := p.Reason == status.NotReady && p.Message == report.Starting
		f := ofProblem(p, p.Severity == status.Critical && !isStarting)
		i := slices.IndexFunc(list, func(line Finding) bool { return line.Name == f.Name })
		switch {
		case i < 0:
			list = append(list, f)
		case list[i].Status == OK:
			if !slices.Contains(probedReasons, p.Reason) {
				list[i] = f
			}
		case i >= len(probed) || !slices.Contains(probed[i].Reasons, p.Reason):
			list[i].join(f)
		}
	}
	return list
}

// join adds a further problem of the same subject.
func (f *Finding) join(other Finding) {
	if !strings.Contains(f.Found+": "+f.Advice, other.Found) {
		f.Found += "; " + other.Found
	}
	if !strings.Contains(f.Advice, other.Advice) {
		f.Advice = strings.TrimPrefix(f.Advice+"; "+other.Advice, "; ")
	}
	f.Status = Worst([]Finding{*f, other})
	f.Reasons = slices.Compact(append(f.Reasons, other.Reasons...))
}
