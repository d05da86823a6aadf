package rebind

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/kube"
)

// wantOutcome matches the order, the error and the events of a request with a pattern.
func (s *scene) wantOutcome(t *testing.T, req provision.CreateRequest, pattern string) {
	synctest.Test(t, func(t *testing.T) {
		b, got := s.binder(), ""
		go b.Run(t.Context())
		err := b.Create(t.Context(), req, func(o reassign.Order, mutable map[string]string) error {
			if got = "new in " + o.Cluster; o.Take != nil {
				got = "takes " + o.Take.UUID
			}
			if len(mutable) > 0 {
				got += fmt.Sprint(" ", mutable)
			}
			return nil
		})
		if fault.IsFinal(err) {
			got += "fails: " + err.Error()
		} else if err != nil {
			got += "waits: " + err.Error()
		}
		synctest.Wait()
		for _, e := range s.events {
			got += ", " + e
		}
		if !regexp.MustCompile("^" + pattern).MatchString(got) {
			t.Errorf("got %q, want %q", got, pattern)
		}
	})
}

type outcomes map[string]struct {
	scene
	want string
}

func (all outcomes) check(t *testing.T, rebind string) {
	for name, c := range all {
		t.Run(name, func(t *testing.T) { c.wantOutcome(t, c.request(rebind), c.want) })
	}
}

var static = kube.PV{Name: "static", VolumeID: "p/a"}

func TestAClaimGetsItsDataAndAnEvent(t *testing.T) {
	outcomes{
		"none":                {scene{target: "offsite"}, "new in here$"},
		"backups off":         {scene{volumes: "a backup", target: "none"}, "new in here$"},
		"pool":                {scene{volumes: "a pool"}, "takes a, Rebound: .*from the pool"},
		"silent repository":   {scene{volumes: "a trash", fails: "backups"}, "takes a, EarlierVolume: .*may have newer data.*backups fails, Rebound"},
		"pool in silence":     {scene{volumes: "a pool", fails: "backups"}, "takes a, EarlierVolume: .*may have newer data"},
		"expired":             {scene{volumes: "a expired"}, "new in here, EarlierVolume: .*expired after its deletion.*no backup"},
		"no snapshot":         {scene{volumes: "a pool", hasNoRoom: true}, "takes a, Rebound: .*, EarlierVolume: no snapshot .*no room"},
		"trash":               {scene{volumes: "a trash age=2, a backup"}, "takes a, Rebound: .*from the trash.*2h0m0s ago"},
		"newest backup":       {scene{volumes: "a backup age=5, a backup age=3"}, "takes a, Rebound: .*its backup.*3h0m0s ago"},
		"foreign backup":      {scene{volumes: "a backup cluster=x"}, "waits: .*no name connects.*--from x"},
		"evicted with backup": {scene{volumes: "a evicted chosen=b, a backup, b backup"}, "takes a.*its backup"},
		"reused name":         {scene{volumes: "a pool", pv: kube.PV{Name: "a", VolumeID: "p/b"}}, "takes a"},
		"events off":          {scene{volumes: "a pool", hasNoEvents: true}, "takes a$"},
		"refused event":       {scene{volumes: "a pool", fails: "RecordEvent"}, "takes a, Rebound"},
		"retry":               {scene{volumes: "a pool, pvc-1 pool"}, "takes pvc-1$"},
		"late retry":          {scene{volumes: "pvc-1 pool", isGone: true}, "takes pvc-1$"},
		"late request":        {scene{volumes: "a pool", isGone: true}, "fails: claim shop/data was deleted"},
	}.check(t, "true")
}

func TestAWaitingClaimNamesItsRemedy(t *testing.T) {
	outcomes{
		"retained":           {scene{volumes: "a pool", pv: kube.PV{Name: "a", VolumeID: "p/a", IsRetained: true}}, "waits: .*`kubectl delete pv a`"},
		"bound":              {scene{volumes: "a pool cluster=x", pv: static}, "waits: .*PersistentVolume static"},
		"foreign":            {scene{volumes: "a trash cluster=x"}, "waits: .*another cluster .x.*`tarn recover`"},
		"no cluster":         {scene{volumes: "a pool plain cluster="}, "waits: .*unknown cluster.*`tarn recover`"},
		"plain":              {scene{volumes: "a pool plain"}, "waits: .*`tarn protect p/a --rebind`"},
		"plain trash":        {scene{volumes: "a trash plain"}, "waits: .*`tarn trash restore a`"},
		"plain backup":       {scene{volumes: "a backup plain"}, "waits: .*`tarn backup restore a`"},
		"evicted":            {scene{volumes: "a evicted chosen=b, b backup"}, "waits: .*destroyed early.*rebind=empty"},
		"unknown target":     {scene{target: "typo"}, "waits: .*no host has the backup target typo"},
		"silent pool":        {scene{fails: "find"}, "waits: .*pool p: find fails.*rebind=empty"},
		"silent standby":     {scene{volumes: "a backup", fails: "find-thoroughly"}, "waits: .*thoroughly fails"},
		"silent repository":  {scene{fails: "backups"}, "waits: .*backups fails"},
		"copy in silence":    {scene{volumes: "a pool unused=1", fails: "backups"}, "waits: .*backups fails.*one of a .*rebind=UUID"},
		"expired successor":  {scene{volumes: "a backup age=3, b expired age=1 chosen=a"}, "waits: .*p/b has expired.*using a "},
		"suspect backup":     {scene{volumes: "a backup suspect"}, "waits: .*an audit.*rebind=a"},
		"only unused copies": {scene{volumes: "a pool unused=1"}, "waits: no pod has used.*using a "},
		"silent and deleted": {scene{fails: "find", isGone: true}, "waits: .*find fails"},
		"no ID":              {scene{fails: "ID"}, "waits: ID fails"},
		"no claim":           {scene{fails: "Claim"}, "waits: Claim fails"},
		"no list":            {scene{volumes: "a pool", fails: "PVNames"}, "waits: PVNames fails"},
		"no pv":              {scene{volumes: "a pool", fails: "PV"}, "waits: PV fails"},
	}.check(t, "true")
}

func TestTheAnnotationSelectsAVolume(t *testing.T) {
	outcomes{
		"empty":      {scene{volumes: "a backup", annotation: " Empty "}, "new in here, EarlierVolume: .*volume a .*: remove the annotation"},
		"in silence": {scene{fails: "find", annotation: "empty"}, "new in here$"},
		"UUID":       {scene{volumes: "a pool, b pool", annotation: "B"}, "takes b"},
		"ID":         {scene{volumes: "a pool, b pool", annotation: "p/b"}, "takes b"},
		"backup":     {scene{volumes: "a pool, b backup", annotation: "b"}, "takes b"},
		"restored":   {scene{volumes: "a evicted, a backup, b pool unused=0 replaces=a", annotation: "a"}, "takes b"},
		"suspect":    {scene{volumes: "a backup suspect", annotation: "a"}, "takes a"},
		"foreign":    {scene{volumes: "a pool, b pool cluster=x", annotation: "b"}, "waits: .*another cluster"},
		"evicted":    {scene{volumes: "a pool, b evicted", annotation: "b"}, "waits: .*remove the annotation"},
		"unknown":    {scene{volumes: "a pool", annotation: "true"}, `waits: .* cannot be obeyed: annotation .* is "true"`},
	}.check(t, "true")
}

// Package lineage tests the rules themselves.
func TestAClaimFollowsTheDecision(t *testing.T) {
	const both = `waits: the claim has 2 earlier volumes: .*=UUID, using one of a \(.* and b \(.*rebind=empty`
	for volumes, want := range map[string]string{
		"a trash, b pool chosen=a":                   "takes b, Rebound",
		"a trash, b pool":                            both,
		"a trash age=1, b pool unused=2 replaces=a":  "takes a, EarlierVolume: .*instead of b .*unused copy",
		"a backup age=3, b pool unused=2 replaces=a": "takes b, Rebound",
		"a backup age=1, b pool unused=2 replaces=a": "takes a",
		"a trash, b pool unused=1 imported":          both,
		"a trash chosen=b, b pool unused=1 imported": "takes a",
		"a trash age=1, b pool restored replaces=a":  both,
		"a trash, b evicted chosen=a":                "waits: .*p/b was destroyed early",
		"a expired, b evicted":                       "waits: .*p/b was destroyed early",
	} {
		s := &scene{volumes: volumes}
		t.Run(volumes, func(t *testing.T) { s.wantOutcome(t, s.request("true"), want) })
	}
}

func TestAClaimWithoutRebindGetsOnlyAWarning(t *testing.T) {
	const warned = "new in here, EarlierVolume: .*p/a has the data.*`tarn recover`"
	outcomes{
		"foreign":    {scene{volumes: "pvc-1 pool cluster=, a pool cluster=x"}, warned},
		"no cluster": {scene{volumes: "a pool cluster="}, warned},
		"recovered":  {scene{volumes: "a pool waiting"}, warned},
		"own":        {scene{volumes: "a pool"}, "new in here$"},
		"bound":      {scene{volumes: "a pool cluster=", pv: static}, "new in here$"},
		"of a pod":   {scene{volumes: "a pool cluster=x", isOfPod: true}, "new in here$"},
		"silence":    {scene{fails: "peek"}, "new in here$"},
		"no ID":      {scene{volumes: "a pool", fails: "ID"}, "new in $"},
	}.check(t, "false")
}

func TestSomeRequestsNeverRebind(t *testing.T) {
	s := &scene{volumes: "a pool", isOfPod: true}
	req := s.request("true")
	req.Mutable = map[string]string{"Rebind": "true", "sync": "always"}
	s.wantOutcome(t, req, `new in here map\[rebind:false sync:always\]$`)
	s.isOfPod, req.Mutable, req.Source.SnapshotID = false, nil, "p/v@s"
	for _, s.fails = range []string{"", "find"} {
		s.events = nil
		s.wantOutcome(t, req, "new in here, EarlierVolume: the claim starts from its data source")
	}
	s.events = nil
	s.wantOutcome(t, provision.CreateRequest{Name: "v"}, "new in $")
	s.wantOutcome(t, provision.CreateRequest{Name: "v", Mutable: map[string]string{"rebind": "true"}}, "fails: .*--extra-create-metadata")
}

func TestACallStopsWaitingForTheRequestOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRecent[int](pvNamesLifetime)
		go r.get(t.Context(), func(int) (int, error) { <-t.Context().Done(); return 0, nil })
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), idTimeout)
		defer cancel()
		if _, err := r.get(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}
