package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/dispatch/hostapi"
	"github.com/tarn-csi/tarn/pkg/takeover"
)

// TakeOver runs a step of an import on the only host that has the dataset.
func (f *Fleet) TakeOver(ctx context.Context, r takeover.Request) (none takeover.Answer, _ error) {
	send := func(h *Host, step takeover.Step) (takeover.Answer, error) {
		own := r
		own.Step, own.ExceptPools = step, h.idlePools()
		return call(ctx, h, hostapi.TakeOver, own, nil)
	}
	answers, errs := each(f.Hosts, func(h *Host) (takeover.Answer, error) { return send(h, takeover.Locate) })
	var found []*Host
	for i, h := range f.Hosts {
		if answers[i].Dataset != "" {
			found = append(found, h)
		}
	}
	switch unread := errors.Join(errs...); {
	case len(found) > 1:
		return none, fault.New(fault.Precondition, "hosts %s and %s both have a dataset %s: name the one with the live data with --host", found[0].Name, found[1].Name, r.Source.Name)
	case unread != nil && (len(found) == 0 || r.GUID == ""):
		return none, fmt.Errorf("cannot search for the dataset %s: %w", r.Source.Name, unread)
	case len(found) == 0 && (r.Step == takeover.Finish || r.Step == takeover.Locate):
		return takeover.Answer{Notes: []string{"no storage host has the imported dataset, so any old iSCSI target stays"}}, nil
	case len(found) == 0:
		return none, fault.New(fault.NotFound, "no storage host offers the dataset %s: add its parent to importFrom in the configuration of its host", path.Join(r.Source.Parent, r.Source.Name))
	}
	answer, err := send(found[0], r.Step)
	return answer, cmp.Or(err, checkAnswer(found[0], answer, found[0].Served...))
}
