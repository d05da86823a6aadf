package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
)

// TakeOver runs a step of an import on the only host that has the dataset.
func (f *Fleet) TakeOver(ctx context.Context, r importing.Request) (none importing.Answer, _ error) {
	send := func(h *Host, step importing.Step) (importing.Answer, error) {
		own := r
		own.Step, own.ExceptPools = step, h.idlePools()
		return call(ctx, h, api.TakeOver, own, nil)
	}
	answers, errs := each(f.Hosts, func(h *Host) (importing.Answer, error) { return send(h, importing.Locate) })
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
	case len(found) == 0 && (r.Step == importing.Finish || r.Step == importing.Locate):
		return importing.Answer{Notes: []string{"no storage host has the imported dataset, so any old iSCSI target stays"}}, nil
	case len(found) == 0:
		return none, fault.New(fault.NotFound, "no storage host offers the dataset %s: add its parent to importFrom in the configuration of its host", path.Join(r.Source.Parent, r.Source.Name))
	}
	answer, err := send(found[0], r.Step)
	return answer, cmp.Or(err, checkAnswer(found[0], answer, found[0].Served...))
}
