package describe

import (
	"cmp"
	"strings"
	"testing"
)

func TestVerdictNamesTheFirstObstacle(t *testing.T) {
	waiting := []pod{{Name: "web", Node: "a", Phase: "Pending"}}
	warnings := []event{{Type: "Warning", Object: "claim", Message: "full"}, {Type: "Warning", Object: "pod/web", Message: "timeout"}}
	noRoom := []event{{Type: "Warning", Object: "pod/web", Message: "1 node(s) did not have enough free storage"}}
	for want, r := range map[string]Report{
		"no storage class":               {Phase: "Pending"},
		"does not exist":                 {Phase: "Pending", Class: "x", lacksClass: true},
		"only when a pod":                {Phase: "Pending", Class: "x", waitsForPod: true},
		"cannot be created: full":        {Phase: "Pending", Class: "x", Events: warnings},
		"selected-node=NODE":             {Phase: "Pending", Class: "x", waitsForPod: true, hasRebind: true, Pods: []pod{{Name: "web"}}, Events: noRoom},
		"not scheduled: 1 node":          {Phase: "Pending", Class: "x", waitsForPod: true, Pods: []pod{{Name: "web"}}, Events: noRoom},
		"not ready":                      {Pods: waiting, Nodes: []node{{Name: "a", Ready: new(false), PodRunning: new(false)}}},
		"does not run":                   {Pods: waiting, Nodes: []node{{Name: "a", PodRunning: new(false)}}},
		"not registered":                 {Pods: waiting, Nodes: []node{{Name: "a", Registered: new(false)}}},
		"node a: refused":                {Pods: waiting, Attachments: []attachment{{"a", false, "refused"}}},
		"node b, but not to a":           {Pods: waiting, Attachments: []attachment{{"b", true, ""}}},
		"not started on node a: timeout": {Pods: waiting, Attachments: []attachment{{"a", true, ""}}, Events: warnings},
		"bound and mounted":              {Pods: []pod{{Name: "web", Phase: "Running"}}, Events: warnings},
		"could not be read":              {lacksPods: true},
	} {
		if r.Phase = cmp.Or(r.Phase, "Bound"); !strings.Contains(r.verdict(), want) {
			t.Errorf("%q lacks %q", r.verdict(), want)
		}
	}
}
