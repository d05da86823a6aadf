package args

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestTheSidecarsOfARouterCannotReachTheKeys(t *testing.T) {
	const account = "tarn-sidecars-b"
	objects := validChart(t, listed(innerHost)+"nameSuffix: -b\nsnapshots: true\ncsiDriver: {storageCapacity: true}")
	own := rights(objects, account)
	lacking := slices.DeleteFunc(rights(objects, "tarn-router-b"), func(r string) bool { return slices.Contains(own, r) })
	const onlyOfTheRouter = "create secrets, create serviceaccounts/token, create tokenreviews, delete leases, delete pods, delete volumeattachments, " +
		"get configmaps, get secrets, list leases, list pods, patch configmaps, patch leases, patch pods/status, patch secrets"
	if got := strings.Join(lacking, ", "); got != onlyOfTheRouter {
		t.Errorf("only the router can %s", got)
	}
	wantOwnToken(t, podOfKind(t, objects, "Deployment").spec, account)
}

func TestTheSidecarsOfAControllerCannotReachTheKeys(t *testing.T) {
	const account = "tarn-sidecars"
	for _, values := range []string{"csiDriver: {storageCapacity: true}\nmovePodsAfter: never", "pools: []\nlocalOnly: true\nhosts: [{name: a, pools: [{name: tank}]}]"} {
		objects := validChart(t, values)
		own := rights(objects, account)
		lacking := slices.DeleteFunc(rights(objects, "tarn-controller"), func(r string) bool { return slices.Contains(own, r) })
		const onlyOfTarn = "create leases, create secrets, create serviceaccounts/token, create tokenreviews, delete leases, get configmaps, get secrets, list leases, patch configmaps, patch leases"
		if got := strings.Join(lacking, ", "); got != onlyOfTarn {
			t.Errorf("%s: only Tarn can %s", values, got)
		}
		wantOwnToken(t, podOfKind(t, objects, "StatefulSet").spec, account)
	}
}

func wantOwnToken(t *testing.T, spec map[string]any, account string) {
	t.Helper()
	containers := items(spec, "containers")
	for _, c := range slices.DeleteFunc(slices.Clone(containers), func(c map[string]any) bool { return !isSidecar(c) }) {
		if mount := named(t, items(c, "volumeMounts"), "sidecar-token"); mount["mountPath"] != "/var/run/secrets/kubernetes.io/serviceaccount" || mount["readOnly"] != true {
			t.Errorf("%s gets the pod's token, or can replace its own: %v", c["name"], mount)
		}
	}
	router, first := named(t, containers, "tarn"), named(t, items(spec, "initContainers"), "sidecar-token")
	dirOf := func(c map[string]any) any { return named(t, items(c, "volumeMounts"), "sidecar-token")["mountPath"] }
	variable := func(name string) any { return named(t, items(router, "env"), name)["value"] }
	if fmt.Sprint(first["args"]) != fmt.Sprint([]any{"sidecar-token", account, dirOf(first)}) || variable("SIDECAR_ACCOUNT") != account || variable("SIDECAR_TOKEN_DIR") != dirOf(router) {
		t.Errorf("the token comes from %v and %v", first, router["env"])
	}
	if spec["shareProcessNamespace"] != nil {
		t.Error("the sidecars can read the router's files in /proc")
	}
}

func TestSeparateSidecarsCannotReadTheSecretsOfTarnsNamespace(t *testing.T) {
	const ownNamespace = "chap: {secretsNamespace: tarn}\n"
	for _, layout := range []string{listed(innerHost), ""} {
		if _, err := chart(t, layout+ownNamespace); !strings.Contains(fmt.Sprint(err), "another namespace") {
			t.Errorf("got %v", err)
		}
	}
	validChart(t, listed(innerHost)+"chap: {secretsNamespace: tarn-chap}")
}
