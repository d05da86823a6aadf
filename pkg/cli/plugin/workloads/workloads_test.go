package workloads

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// cluster has YAML by the last argument of `kubectl get`, and that of the only pod under "pod".
type cluster map[string]string

func (c cluster) Output(_ context.Context, _ io.Reader, args ...string) ([]byte, error) {
	text := c[args[len(args)-1]]
	if args[1] == "pods" {
		text = fmt.Sprintf("items: [{metadata: {name: p, namespace: shop, uid: p, %s}, spec: {volumes: [{persistentVolumeClaim: {claimName: data}}]}}]", c["pod"])
	}
	var object any
	if err := yaml.Unmarshal([]byte(text), &object); err != nil || text == "" {
		return nil, err
	}
	return json.Marshal(object)
}

func ownedBy(apiVersion, kind, name string) string {
	return fmt.Sprintf("ownerReferences: [{apiVersion: %s, kind: %s, name: %s, controller: true}]", apiVersion, kind, name)
}

func manifest(apiVersion, kind, name, metadata, spec string) string {
	return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s, namespace: shop, %s}, spec: {%s}}", apiVersion, kind, name, metadata, spec)
}

func TestAdvice(t *testing.T) {
	const (
		flux    = "labels: {helm.toolkit.fluxcd.io/name: app, helm.toolkit.fluxcd.io/namespace: flux-system}"
		argo    = "annotations: {argocd.argoproj.io/tracking-id: 'shop:apps/StatefulSet:shop/db'}"
		deletes = "replicas: 3, persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}"
		policy  = `kubectl -n shop patch statefulset/db --type=merge -p '{"spec":{"persistentVolumeClaimRetentionPolicy":{"whenScaled":"%s"}}}'`
	)
	inSet := ownedBy("apps/v1", "StatefulSet", "db")
	for name, c := range map[string]struct {
		cluster           cluster
		note, stop, start string
	}{
		"a Deployment": {
			cluster{"pod": ownedBy("apps/v1", "ReplicaSet", "web-1"), "web-1": manifest("apps/v1", "ReplicaSet", "web-1", ownedBy("apps/v1", "Deployment", "web"), ""), "web": manifest("apps/v1", "Deployment", "web", "", "replicas: 2")},
			"Deployment shop/web", "kubectl -n shop scale deployment/web --replicas=0", "kubectl -n shop scale deployment/web --replicas=2",
		},
		"a StatefulSet that deletes its claims, under Flux": {
			cluster{"pod": inSet, "db": manifest("apps/v1", "StatefulSet", "db", flux, deletes)},
			"managed by Flux's HelmRelease flux-system/app",
			"flux -n flux-system suspend helmrelease app && " + fmt.Sprintf(policy, "Retain") + " && kubectl -n shop scale statefulset/db --replicas=0",
			"kubectl -n shop scale statefulset/db --replicas=3 && " + fmt.Sprintf(policy, "Delete") + " && flux -n flux-system resume helmrelease app",
		},
		"the same under Argo CD":           {cluster{"pod": inSet, "db": manifest("apps/v1", "StatefulSet", "db", argo, deletes)}, "set its whenScaled to Retain", "", ""},
		"the same with a label of Argo CD": {cluster{"pod": inSet, "db": manifest("apps/v1", "StatefulSet", "db", "labels: {app.kubernetes.io/instance: shop}", deletes)}, "set its whenScaled to Retain", "", ""},
		"a workload that is stopping":      {cluster{"pod": inSet, "db": manifest("apps/v1", "StatefulSet", "db", "", "replicas: 0")}, "StatefulSet shop/db", "kubectl -n shop scale statefulset/db --replicas=0", ""},
		"the StatefulSet of an operator": {
			cluster{"pod": inSet, "db": manifest("apps/v1", "StatefulSet", "db", ownedBy("example.com/v1", "Redis", "cache"), deletes), "cache": manifest("example.com/v1", "Redis", "cache", "", "replicas: many")},
			"Redis shop/cache: stop it in a way that keeps its claims", "", "",
		},
		"an owner that cannot be read": {cluster{"pod": inSet}, "StatefulSet shop/db: stop it in a way", "", ""},
		"a lookalike of another group": {
			cluster{"pod": ownedBy("apps.kruise.io/v1", "StatefulSet", "db"), "db": manifest("apps.kruise.io/v1", "StatefulSet", "db", "", "replicas: 1")}, "stop it in a way", "", "",
		},
		"CloudNativePG": {
			cluster{"pod": ownedBy("postgresql.cnpg.io/v1", "Cluster", "pg"), "pg": manifest("postgresql.cnpg.io/v1", "Cluster", "pg", "", "")}, "Cluster shop/pg",
			"kubectl -n shop annotate cluster.postgresql.cnpg.io/pg --overwrite cnpg.io/hibernation=on", "kubectl -n shop annotate cluster.postgresql.cnpg.io/pg --overwrite cnpg.io/hibernation=off",
		},
		"a bare pod": {cluster{}, "keep its manifest", "kubectl -n shop delete pod/p", ""},
	} {
		a, err := Find(t.Context(), c.cluster, []kubectl.Claim{{Meta: kubectl.Meta{Namespace: "shop", Name: "data"}}})
		stop, start := strings.Join(a.Stop(nil), " "), strings.Join(a.Start(nil), " ")
		if err != nil || len(a.Notes) != 1 || !strings.Contains(a.Notes[0], c.note) || stop != c.stop || start != c.start {
			t.Errorf("%s: got %q, %v\n%s\n%s", name, a.Notes, err, stop, start)
		}
	}
}

func TestNoCommandStopsAPodThatOwnsItsClaim(t *testing.T) {
	claim := kubectl.Claim{Meta: kubectl.Meta{Namespace: "shop", Name: "data", OwnerReferences: []kubectl.Fields{{"uid": "p"}}}}
	if a, err := Find(t.Context(), cluster{}, []kubectl.Claim{claim}); err != nil || len(a.Stop(nil)) > 0 || !strings.Contains(a.Notes[0], "deletes the claim") {
		t.Errorf("got %+v and %v", a, err)
	}
}

func TestStartUndoesEachStopAndOmitsAnEarlierJob(t *testing.T) {
	during := func(job string) Advice {
		c := cluster{"pod": ownedBy("batch/v1", "Job", job), job: manifest("batch/v1", "Job", job, ownedBy("batch/v1", "CronJob", "cron"), ""), "cron": manifest("batch/v1", "CronJob", "cron", "", "")}
		a, err := Find(t.Context(), c, []kubectl.Claim{{Meta: kubectl.Meta{Namespace: "shop", Name: "data"}}})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	start := strings.Join(during("second").AlsoStarting(during("first")).Start(nil), " ")
	if !strings.Contains(start, "cronjob/cron") || !strings.Contains(start, "job/second") || strings.Contains(start, "job/first") {
		t.Errorf("got %s", start)
	}
	if start := strings.Join(Advice{}.AlsoStarting(during("first")).Start(nil), " "); !strings.Contains(start, "cronjob/cron") {
		t.Errorf("got %s", start)
	}
}

func TestOnlyThePresentAdviceStartsAWorkload(t *testing.T) {
	with := func(spec string) Advice {
		c := cluster{"pod": ownedBy("apps/v1", "StatefulSet", "db"), "db": manifest("apps/v1", "StatefulSet", "db", "", spec)}
		a, err := Find(t.Context(), c, []kubectl.Claim{{Meta: kubectl.Meta{Namespace: "shop", Name: "data"}}})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	earlier := with("replicas: 3, persistentVolumeClaimRetentionPolicy: {whenScaled: Delete}")
	if start := with("replicas: 1").AlsoStarting(earlier).Start(nil); len(start) != 1 || !strings.HasSuffix(start[0], "--replicas=1") {
		t.Errorf("got %q", start)
	}
}
