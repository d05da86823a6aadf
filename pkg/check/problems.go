package check

import (
	"cmp"
	"errors"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/status"
)

// ofProblem returns the line for a problem. A host of version 0.3.0 may have sent only its summary.
func ofProblem(p status.Problem, isFailure bool) Finding {
	f := Finding{Name: cmp.Or(p.Subject, p.Summary), Status: Warn, Found: cmp.Or(p.Message, p.Summary), Advice: p.Advice}
	if p.Reason != "" {
		f.Reasons = []status.Reason{p.Reason}
	}
	if isFailure {
		f.Status = Fail
	}
	return f
}

// AddProblems adds the problems of the running daemon to the findings, or the error of reading them. It
// keeps one line for each subject.
//
// Scripts rely on the exit status, so a problem is a warning unless it has always failed the command.
func AddProblems(list []Finding, problems []status.Problem, err error) []Finding {
	if err != nil && !errors.Is(err, admin.ErrNotRunning) {
		return append(list, warn("daemon", "restart Tarn if it was upgraded, or see its log", "cannot read its problems: %v", err))
	}
	probed := slices.Clone(list)
	for _, p := range problems {
		f := ofProblem(p, p.Reason == status.MasterKeyDiffers)
		i := slices.IndexFunc(list, func(line Finding) bool { return line.Name == f.Name })
		switch {
		case i < 0:
			list = append(list, f)
		case list[i].Status == OK:
			list[i] = f
		case i >= len(probed) || !slices.Contains(probed[i].Reasons, p.Reason):
			list[i].join(f)
		}
	}
	return list
}

// join adds a further problem of the same subject.
func (f *Finding) join(other Finding) {
	if other.Found != f.Found {
		f.Found += "; " + other.Found
	}
	f.Status, f.Advice = Worst([]Finding{*f, other}), cmp.Or(f.Advice, other.Advice)
	f.Reasons = slices.Compact(append(f.Reasons, other.Reasons...))
}
