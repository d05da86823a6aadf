package health_test

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestStandardSyncIsReportedUnlessItWasAskedFor(t *testing.T) {
	const dataset = rig.Parent + "/v"
	disk, standard := rig.Request("v", volume.ISCSI), map[string]string{"zfs.sync": "standard"}
	withAttributes := disk
	withAttributes.Mutable = standard
	byHand := func(e *rig.Env) error { return e.Pool.Put(dataset, "sync", "standard") }
	inherit := func(e *rig.Env) error { return e.Pool.Inherit(e.T.Context(), dataset, "sync") }
	modify := func(e *rig.Env) error { return e.Modify(e.T.Context(), "tank/v", standard) }
	for name, c := range map[string]struct {
		request              provision.CreateRequest
		before, after        func(*rig.Env) error
		isReader, isReported bool
	}{
		"default":           {request: disk},
		"set before":        {request: disk, before: byHand, isReported: true},
		"set afterwards":    {request: disk, after: byHand, isReported: true},
		"inherited":         {request: disk, after: inherit, isReported: true},
		"reader":            {request: disk, before: byHand, isReader: true},
		"dataset":           {request: rig.Request("v", volume.NFS), before: byHand},
		"class":             {request: rig.With(rig.Request("v", volume.ISCSI), "zfs.sync", "standard")},
		"attributes":        {request: withAttributes},
		"modified before":   {request: disk, before: modify},
		"modified attached": {request: disk, after: modify},
		"accepted":          {request: disk, after: func(e *rig.Env) error { return errors.Join(byHand(e), e.Pool.Put(dataset, "tarn:sync", "chosen")) }},
		"safe parent": {request: disk, after: func(e *rig.Env) error {
			return errors.Join(e.Pool.Put(rig.Parent, "sync", "always"), inherit(e))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			e := rig.New(t)
			v := e.MustCreate(c.request)
			if c.before != nil {
				rig.Must(t, c.before(e))
			}
			e.WantHealth(v.ID)
			publication := rig.To(v, rig.NodeA)
			publication.ReadOnly = c.isReader
			e.MustPublish(publication)
			if c.after != nil {
				rig.Must(t, c.after(e))
			}
			rig.Must(t, e.Reconcile(t.Context()))
			var want []string
			if c.isReported {
				want = []string{"D WritesAtRisk"}
			}
			e.WantHealth(v.ID, want...)
		})
	}
}
