package args

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const newDefaults = "defaults: 0.6\n"

func TestTheSidecarsOfARouterCannotReachTheKeys(t *testing.T) {
	const account = "tarn-sidecars-b"
	objects := validChart(t, newDefaults+listed(innerHost)+"nameSuffix: -b\nsnapshots: true\ncsiDriver: {storageCapacity: true}")
	own := rights(objects, account)
	lacking := slices.DeleteFunc(rights(objects, "tarn-router-b"), func(r string) bool { return slices.Contains(own, r) })
	const onlyOfTheRouter = "create secrets, create serviceaccounts/token, create tokenreviews, delete leases, get configmaps, get secrets, list leases, patch configmaps, patch leases, patch secrets"
	if got := strings.Join(lacking, ", "); got != onlyOfTheRouter {
		t.Errorf("only the router can %s", got)
	}

	spec := podOfKind(t, objects, "Deployment").spec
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
	if _, err := chart(t, newDefaults+listed(innerHost)+ownNamespace); !strings.Contains(fmt.Sprint(err), "another namespace") {
		t.Errorf("got %v", err)
	}
	validChart(t, listed(innerHost)+ownNamespace) // as in version 0.5.0
	validChart(t, newDefaults+listed(innerHost)+"chap: {secretsNamespace: tarn-chap}")
}

func TestOnlyTheNewDefaultsChangeAccountsAndParents(t *testing.T) {
	for values, want := range map[string]string{
		"": "false false", "defaults: 0.4": "false false", newDefaults: "true true", newDefaults + "controllerConfig: {closeParents: false}": "true false",
	} {
		objects := validChart(t, listed(innerHost)+values)
		if got := fmt.Sprint(rights(objects, "tarn-sidecars") != nil, load(t, podOfKind(t, objects, "StatefulSet")).CloseParents); got != want {
			t.Errorf("%q: the separate account and closeParents are %s, want %s", values, got, want)
		}
	}
}
