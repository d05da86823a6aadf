//go:build guest && long

package main

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
)

// A small benchmark run measures and writes every result row.
func TestBench(t *testing.T) {
	out := filepath.Join(t.TempDir(), "bench.json")
	c, err := parse("-mib 16 -volumes 20 -callers 2 -calls 2 -restore 4 -unlock 4 -restarts 2 -reboot 2 -reboots 1 -bare-checks -bare-lazy-journal " +
		"-foreign-volumes 2 -foreign-snapshots 4 -foreign-rounds 2 -idle-volumes 4 -idle-published 2 -idle-minutes 1 -idle-interval 1s -out " + out)
	if err != nil {
		t.Fatal(err)
	}
	if err := run(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	var rows []row
	if err := json.Unmarshal(text, &rows); err != nil {
		t.Fatal(err)
	}
	if want := 3 + 4 + 8 + 10; len(rows) != want { // startups, idle controllers, NFS and iSCSI
		t.Errorf("%d rows, want %d", len(rows), want)
	}
	for _, r := range rows {
		volumes := cmp.Or(map[string]int{"restore": 4, "unlock": 4, "reboot": 2, "ready": 2, "idle-reconcile": 2, "idle-rotation": 2, "idle-minute": 4}[r.Op], 20)
		if r.P50 <= 0 || r.P99 < r.P50 || r.BareP50 <= 0 || r.Ratio <= 0 || r.Throughput <= 0 || r.Volumes != volumes {
			t.Errorf("%+v", r)
		}
	}
}
