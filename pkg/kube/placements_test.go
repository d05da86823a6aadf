package kube

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

func emptyCluster(t *testing.T) (*fakekube.Cluster, *Client) {
	cluster := &fakekube.Cluster{}
	account, err := OpenAccount(fakekube.Serve(t, cluster))
	if err != nil {
		t.Fatal(err)
	}
	return cluster, account
}

func TestAPlacementIsDeletedOnlyInItsLastVersion(t *testing.T) {
	_, api := emptyCluster(t)
	s, ctx := Placements{api, "tarn.example"}, t.Context()
	const name = "Any name/ü"
	expect := func(want bool) func(Placement, bool, error) Placement {
		return func(p Placement, ok bool, err error) Placement {
			t.Helper()
			if err != nil || ok != want || ok && p.Pool != "a" {
				t.Fatalf("got %+v, %v, %v, want %v", p, ok, err, want)
			}
			return p
		}
	}
	expect(false)(s.SetRefused(ctx, Placement{Name: name}, time.Time{}))
	versions := []Placement{expect(true)(s.Create(ctx, name, "a"))}
	for i := range 2 {
		versions = append(versions, expect(true)(s.SetRefused(ctx, versions[i], time.Time{})))
	}
	expect(false)(s.SetRefused(ctx, versions[1], time.Now()))
	expect(false)(s.Create(ctx, name, "b"))
	expect(true)(s.Create(ctx, "other", "a"))
	expect(true)(Placements{api, "another.example"}.Create(ctx, name, "a"))
	if all, err := s.List(ctx); err != nil || len(all) != 2 || time.Since(all[0].Created) > time.Hour {
		t.Errorf("the list is %v, %v", all, err)
	}
	for i, p := range append(versions, versions[2]) {
		if deleted, err := s.Delete(ctx, p); err != nil || deleted != (i == 2) {
			t.Errorf("deletion %d gives %v, %v", i, deleted, err)
		}
	}
}

func TestOnlyTheDriversOwnVolumeCountsAsProvisioned(t *testing.T) {
	cluster, api := emptyCluster(t)
	for name, csi := range map[string][2]string{"own": {"tarn.example", "a/own"}, "foreign": {"another.example", "a/foreign"}, "static": {"tarn.example", "a/own"}} {
		cluster.Put(fakekube.Volumes, name, map[string]any{"csi": map[string]string{"driver": csi[0], "volumeHandle": csi[1]}})
	}
	for _, name := range []string{"own", "foreign", "static", "missing", "own?%"} {
		if p, found, err := (Placements{api, "tarn.example"}).Provisioned(t.Context(), name); err != nil || found != (name == "own") || found && p.Pool != "a" {
			t.Errorf("%s gives %+v, %v, %v", name, p, found, err)
		}
	}
}

func TestLeaseNamesNeverChange(t *testing.T) {
	if got, want := LeaseName("io.github.tarn-csi", "pvc-1"), "tarn-volume-8f5660eff5a3444caa86a126f8b85620"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
