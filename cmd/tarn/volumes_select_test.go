package main

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestSelection(t *testing.T) {
	for s, want := range map[volumeSelection]string{
		{}: "abc", {Node: "Worker-1"}: "a", {Node: "worker"}: "", {Namespace: "shop"}: "ab", {Problems: true}: "bc",
		{Namespace: "shop", Problems: true}: "b", {Sort: "Size"}: "bca", {Sort: "used"}: "cab", {Sort: "owner"}: "cba",
		{Sort: "data"}: "bac", {Sort: "reserved"}: "cab", {Sort: "snapshot-space"}: "cba",
	} {
		selected, err := s.compile()
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, e := range selected([]report.Entry{
			{ID: "a", Owner: volume.Owner{Namespace: "shop", Claim: "y"}, PublishedTo: []string{"worker-1@192.0.2.21"}, Export: report.ExportOpen},
			{ID: "b", Owner: volume.Owner{Namespace: "shop", Claim: "x"}, SizeBytes: 10, DataBytes: 1, SnapshotBytes: 1, Export: report.ExportStray},
			{ID: "c", SizeBytes: 9, UsedBytes: 1, ReservedBytes: 1, SnapshotBytes: 2, Export: report.ExportNone, Conditions: make([]volume.Condition, 1)},
		}) {
			got += e.ID
		}
		if got != want {
			t.Errorf("%+v selects %q, want %q", s, got, want)
		}
	}
	if _, err := (volumeSelection{Sort: "colour"}).compile(); err == nil {
		t.Error("an unknown order is accepted")
	}
}
