package rebind

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind/source"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// scene is the cluster "here" with the claim shop/data, and a host with the pool p.
type scene struct {
	// volumes has descriptions for parseVolume, separated by commas.
	volumes            string
	annotation, target string
	pv                 kube.PV
	// fails names a search, or a method of Cluster.
	fails                        string
	isGone, isOfPod, hasNoEvents bool
	// hasNoRoom makes the snapshot of a rebind fail, which shows once the claim has its event.
	hasNoRoom bool
	// refusals counts the calls of Recover that still fail.
	refusals          int
	events, recovered []string
}

// parseVolume reads "NAME PLACE OPTION...". The name is also the UUID.
func parseVolume(text string) reassign.Candidate {
	words := strings.Fields(text)
	c := reassign.Candidate{
		Volume: "p/" + words[0], UUID: words[0], Place: record.Place(words[1]), HasRebind: true,
		Owner: volume.Owner{Namespace: "shop", Claim: "data", Volume: words[0]}, Assignment: record.Assignment{Cluster: "here"},
	}
	for _, option := range words[2:] {
		key, value, _ := strings.Cut(option, "=")
		n, _ := strconv.Atoi(value)
		at := time.Now().Add(-time.Duration(n) * time.Hour)
		map[string]func(){
			"cluster":  func() { c.Assignment.Cluster = value },
			"claim":    func() { c.Owner.Claim = value },
			"plain":    func() { c.HasRebind = false },
			"waiting":  func() { c.Assignment.IsWaiting = true },
			"chosen":   func() { c.Choice = record.Choice{Number: 1, Cluster: "here", Replaces: map[string]uint64{value: 0}} },
			"imported": func() { c.Restored.IsImported = true },
			"suspect":  func() { c.Backup.Suspicion = "an audit" },
			"age":      func() { c.Time = at },
			"replaces": func() { c.Restored.Predecessors = []string{value} },
			"unused":   func() { c.Restored.Backup, c.Restored.Use = "1", record.Use{IsUnused: true, CopyOf: at} },
			"restored": func() { c.Restored.Backup = "1" },
		}[key]()
	}
	return c
}

func (s *scene) binder() *Binder {
	return New(Config{Cluster: s, Hosts: s, Events: !s.hasNoEvents, Log: quiet.Logger()})
}

func (s *scene) request(rebind string) provision.CreateRequest {
	return provision.CreateRequest{Name: "pvc-1", Parameters: map[string]string{
		"rebind": rebind, "backup": s.target, "csi.storage.k8s.io/pvc/namespace": "shop", "csi.storage.k8s.io/pvc/name": "data",
	}}
}

func (s *scene) failure(of string) error {
	if s.fails == of {
		return fault.New(fault.Unavailable, "%s fails", of)
	}
	return nil
}

func (s *scene) ID(context.Context) (string, error) {
	if err := s.failure("ID"); err != nil {
		return "", err
	}
	return "here", nil
}

func (s *scene) Claim(context.Context, volume.Owner) (kube.Claim, error) {
	if err := s.failure("Claim"); err != nil || s.isGone {
		return kube.Claim{}, err
	}
	return kube.Claim{Reference: kube.Reference{UID: "1"}, Annotations: map[string]string{volume.RebindAnnotation: s.annotation}, BelongsToPod: s.isOfPod}, nil
}

func (s *scene) PV(_ context.Context, name string) (kube.PV, error) {
	if name == s.pv.Name {
		return s.pv, nil
	}
	return kube.PV{}, s.failure("PV")
}

func (s *scene) PVNames(context.Context) (map[string][]string, error) {
	return map[string][]string{s.pv.VolumeID: {s.pv.Name}}, s.failure("PVNames")
}

func (s *scene) RecordEvent(_ context.Context, _ kube.Claim, reason, message string) error {
	s.events = append(s.events, reason+": "+message)
	return s.failure("RecordEvent")
}

func (*scene) Pools() []string { return []string{"p"} }

func (s *scene) Ask(_ context.Context, q source.Query) (a source.Answer, _ error) {
	for text := range strings.FieldsFuncSeq(s.volumes, func(r rune) bool { return r == ',' }) {
		if c := parseVolume(text); (c.Place == record.InBackup) == (q.Search == source.Backups) {
			a.Candidates = append(a.Candidates, c)
		}
	}
	if s.hasNoRoom && len(s.events) > 0 {
		a.Candidates = []reassign.Candidate{parseVolume("pvc-1 pool")}
		a.Candidates[0].Saving.Failure = "no room"
	}
	a.HasTarget = slices.Contains([]string{"", "offsite"}, q.Target)
	return a, s.failure(string(q.Search))
}

func (s *scene) Recover(_ context.Context, r source.Recovery) (string, error) {
	if s.refusals--; s.refusals >= 0 {
		return "", errors.New("busy")
	}
	s.recovered = append(s.recovered, r.Candidate.UUID)
	return "p/recovered", nil
}
