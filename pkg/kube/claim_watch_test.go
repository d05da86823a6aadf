package kube

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/fake/fakekube"

	corev1 "k8s.io/api/core/v1"
)

func TestOnlyWorkingSpaceBelongsToAPod(t *testing.T) {
	const (
		uid      = "0b6e1c52-7a3d-4f19-9c44-5d2e8a7f6b10"
		cdi      = `"labels": {"app": "containerized-data-importer"}`
		importer = `"ownerReferences": [{"kind": "Pod", "name": "importer-prime-` + uid + `"}]`
	)
	for metadata, want := range map[string]bool{
		`"name": "prime-` + uid + `-scratch", ` + cdi + "," + importer:                                         true,
		`"name": "tmp-source-pvc-` + uid + `"`:                                                                 true,
		`"name": "prime-` + uid + `", ` + cdi:                                                                  false,
		`"name": "disk", ` + cdi + "," + importer:                                                              false,
		`"name": "my-scratch", ` + importer:                                                                    false,
		`"name": "my-scratch", ` + cdi + `, "ownerReferences": [{"kind": "DataVolume", "name": "my-scratch"}]`: false,
	} {
		var o corev1.PersistentVolumeClaim
		must(t, json.Unmarshal([]byte(`{"metadata": {`+metadata+"}}"), &o))
		if claimFrom(&o, "tarn").BelongsToPod != want {
			t.Errorf("%s: want %t", metadata, want)
		}
	}
}

func TestAWatchReportsChangesInOrder(t *testing.T) {
	api := fakeClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("resourceVersion") != "7" || r.FormValue("timeoutSeconds") != "300" {
			t.Errorf("the request is %s", r.URL)
		}
		io.WriteString(w, `{"type":"ADDED","object":{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"uid":"a","resourceVersion":"8"},"status":{"phase":"Pending"}}}
{"type":"MODIFIED","object":{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"uid":"a","resourceVersion":"9","deletionTimestamp":"2026-01-01T00:00:00Z"},"spec":{"volumeName":"v"}}}
{"type":"DELETED","object":{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"uid":"b","resourceVersion":"10","annotations":{"volume.kubernetes.io/storage-provisioner":"other"}},"spec":{"volumeName":"w"}}}
{"type":"BOOKMARK","object":{"apiVersion":"v1","kind":"PersistentVolumeClaim","metadata":{"resourceVersion":"11"}}}
{"type":"ERROR","object":{"apiVersion":"v1","kind":"Status","metadata":{},"status":"Failure","message":"too old resource version","reason":"Expired","code":410}}
`)
	}))
	var got []string
	err := Cluster{api, "tarn"}.WatchClaims(t.Context(), "7", func(c ClaimChange) {
		got = append(got, fmt.Sprint(c.Version, " ", c.UID, " ", c.HasVolume, c.IsGone))
	})
	if !slices.Equal(got, []string{"8 a false false", "9 a true false", "10 b false true", "11  false false"}) || StatusCode(err) != http.StatusGone {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestEachDriverHasOneNoteForAClaim(t *testing.T) {
	api := fakeClient(t, new(fakekube.Cluster))
	ours, theirs := Cluster{api, "tarn"}, Cluster{api, "other"}
	n := Note{Claim: "shop/data", From: "a", Value: "empty", Time: time.Unix(1, 0).UTC()}
	must(t, theirs.SaveNote(t.Context(), n))
	must(t, ours.SaveNote(t.Context(), n))
	n.To = "b"
	must(t, ours.SaveNote(t.Context(), n))
	for range 2 {
		must(t, theirs.DeleteNote(t.Context(), n.Claim))
	}
	for c, want := range map[Cluster][]Note{ours: {n}, theirs: nil} {
		if got, err := c.Notes(t.Context()); !slices.Equal(got, want) || err != nil {
			t.Errorf("%s has %v, %v", c.Driver, got, err)
		}
	}
}

func TestAClaimGetsEachMessageOnce(t *testing.T) {
	cluster := new(fakekube.Cluster)
	api := fakeClient(t, cluster)
	for _, message := range []string{"one", "two", "one"} {
		must(t, Cluster{api, "tarn"}.RecordEvent(t.Context(), Claim{Reference: Reference{Namespace: "shop", Name: "data"}}, ReasonEarlierVolume, message))
	}
	if n := cluster.Count("/api/v1/namespaces/shop/events"); n != 2 {
		t.Errorf("the claim has %d events", n)
	}
}

func TestAnAnnotationIsAddedIfItsToolHasNotWrittenTheSpec(t *testing.T) {
	var o corev1.PersistentVolumeClaim
	err := json.Unmarshal([]byte(`{"metadata": {"managedFields": [
		{"manager": "kustomize-controller", "fieldsV1": {"f:metadata": {"f:annotations": {"f:in-git": {}}}, "f:spec": {"f:accessModes": {}}}},
		{"manager": "kubectl-annotate", "fieldsV1": {"f:metadata": {"f:annotations": {".": {}, "f:by-hand": {}}}}}]}}`), &o)
	if got := claimFrom(&o, "zfs"); err != nil || !slices.Equal(got.AddedAnnotations, []string{"by-hand"}) {
		t.Errorf("got %+v and %v", got, err)
	}
}
