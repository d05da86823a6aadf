package args

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/config/label"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

const (
	farHost = "{name: nas, address: 192.0.2.11, pools: {name: far}}"
	// outside has no storage host in the cluster.
	outside = "pools: []\nhosts: {name: nas, address: 192.0.2.10, pools: {name: tank}}\n"
)

var oneHost, twoHosts = listed(innerHost), listed(innerHost, farHost)

func validChart(t *testing.T, values string) []render.Object {
	t.Helper()
	objects, err := chart(t, values)
	if err != nil {
		t.Fatalf("%s: %v", values, err)
	}
	return objects
}

func podOfKind(t *testing.T, objects []render.Object, kind string) pod {
	t.Helper()
	all := podsOf(t, objects)
	i := slices.IndexFunc(all, func(p pod) bool { return p.kind == kind })
	if i < 0 {
		t.Fatalf("the %s is missing", kind)
	}
	return all[i]
}

// A router that leaves a lost node must not tolerate that node as the place for its replacement.
func TestARouterLeavesALostNodeOnlyForAnother(t *testing.T) {
	for values, wantsToLeave := range map[string]bool{listed(innerHost): false, outside: true} {
		tolerations := items(podOfKind(t, validChart(t, values), "Deployment").spec, "tolerations")
		leaves := tolerations[0]["tolerationSeconds"] != nil
		returns := slices.ContainsFunc(tolerations, func(m map[string]any) bool { return m["key"] == nil })
		if leaves != wantsToLeave || leaves && returns {
			t.Errorf("%s gives %v", values, tolerations)
		}
	}
}

func TestRouterTakesOverFromTheController(t *testing.T) {
	objects := validChart(t, twoHosts+"nameSuffix: -b\nretiredPools: old\nephemeral: {pool: tank}\nmetrics: {enabled: true}\nrouterConfig: {logLevel: debug}")
	hostPod := podOfKind(t, objects, "StatefulSet")
	host, router := load(t, hostPod), load(t, podOfKind(t, objects, "Deployment"))
	if !host.HasMovablePools() || host.Events || host.KeyService.Port != 0 || len(items(hostPod.spec, "containers")) != 1 {
		t.Errorf("the storage host has %+v in %v", host, hostPod.spec)
	}
	shared := func(c config.Config) []any {
		return []any{c.DriverName, c.Instance, c.IQNPrefix, c.Protocols, c.RetiredPools, c.Ephemeral.Pool, c.MasterKeySecret}
	}
	if diff := cmp.Diff(shared(host), shared(router)); diff != "" {
		t.Errorf("the host (-) and the router (+) differ:\n%s", diff)
	}
	keys := config.KeyService{Port: 19806, ConfigMap: "tarn-key-service-b", NodeAccount: "tarn-node-b", HostAccount: "tarn-controller-b", Addresses: []string{serviceAddress}}
	if router.Mode != config.Router || !router.Events || router.LogLevel != "debug" || len(router.Routing.Pools) != 2 || !cmp.Equal(router.KeyService, keys) {
		t.Errorf("the router has %+v", router)
	}
}

func TestRouterCanUseTheHostNetwork(t *testing.T) {
	p := podOfKind(t, validChart(t, oneHost+"router: {hostNetwork: true, keyServiceAddresses: [192.0.2.21, 192.0.2.22]}"), "Deployment")
	containers := items(p.spec, "containers")
	probed := render.Object(named(t, containers, "tarn")).Text("readinessProbe", "httpGet", "host")
	if probed != "127.0.0.1" || flag(t, named(t, containers, "liveness-probe"), "http-endpoint") != probed+":19803" ||
		p.spec["hostNetwork"] != true || len(load(t, p).KeyService.Addresses) != 2 {
		t.Errorf("the pod is %v", p.spec)
	}
}

func TestTheListChangesNoClass(t *testing.T) {
	classes := func(values string) []render.Object {
		return slices.DeleteFunc(validChart(t, values), func(o render.Object) bool { return !strings.Contains(o.Text("apiVersion"), "storage.k8s.io") })
	}
	if diff := cmp.Diff(classes(""), classes(twoHosts)); diff != "" {
		t.Error(diff)
	}
}

// rights returns "VERB RESOURCE" for each permission of a service account.
func rights(objects []render.Object, account string) (list []string) {
	bound := map[string]bool{}
	for _, o := range objects {
		if slices.ContainsFunc(items(o, "subjects"), func(s map[string]any) bool { return s["name"] == account }) {
			bound[o.Text("roleRef", "kind")+o.Text("roleRef", "name")] = true
		}
	}
	for _, o := range objects {
		if !bound[o.Text("kind")+o.Text("metadata", "name")] {
			continue
		}
		for _, rule := range items(o, "rules") {
			for _, resource := range rule["resources"].([]any) {
				for _, verb := range rule["verbs"].([]any) {
					list = append(list, fmt.Sprintf("%s %s", verb, resource))
				}
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

func TestSidecarPermissionsMoveToTheRouter(t *testing.T) {
	const options = "csiDriver: {storageCapacity: true}\nchap: {secretsNamespace: a}"
	want := append(rights(validChart(t, options), "tarn-controller"), "get replicasets", "patch secrets")
	slices.Sort(want)
	const keyOwner = "get csidrivers, get persistentvolumes, get secrets, list persistentvolumes, list volumesnapshotcontents"
	for name, c := range map[string]struct {
		objects []render.Object
		host    string
	}{
		"chart":         {validChart(t, twoHosts+options), keyOwner},
		"chart outside": {validChart(t, outside+options), ""},
	} {
		if diff := cmp.Diff(want, rights(c.objects, "tarn-router")); diff != "" {
			t.Errorf("%s: the router's permissions differ:\n%s", name, diff)
		}
		if got := strings.Join(rights(c.objects, "tarn-controller"), ", "); got != c.host {
			t.Errorf("%s: the storage host can %s", name, got)
		}
		if slices.ContainsFunc(c.objects, func(o render.Object) bool { return o.Text("kind") == "Secret" }) {
			t.Errorf("%s: the storage host has a token", name)
		}
	}
}

func TestEveryLayoutMayRebind(t *testing.T) {
	for name, c := range map[string]struct {
		objects []render.Object
		account string
	}{
		"chart":        {validChart(t, "events: false"), "tarn-controller"},
		"chart router": {validChart(t, twoHosts), "tarn-router"},
		"combined":     {objectsOf(t, "combined"), "tarn-controller"},
	} {
		for _, right := range []string{"get namespaces", "get persistentvolumeclaims", "list persistentvolumes", "create events"} {
			if !slices.Contains(rights(c.objects, c.account), right) {
				t.Errorf("%s: %s cannot %s", name, c.account, right)
			}
		}
		for _, o := range c.objects {
			rules := fmt.Sprint(o["rules"])
			if strings.Count(rules, "namespaces") != strings.Count(rules, "resourceNames:[kube-system] resources:[namespaces] verbs:[get]") {
				t.Errorf("%s: %s allows more than reading the namespace kube-system", name, o)
			}
		}
	}
}

func TestChartAndRouterReadSelectorsAlike(t *testing.T) {
	selectors := forms{`*| * |media=ssd,rack!=b|a == b , ! c,|example.com/a`, `|,|a,,b|a=|=b|!a=b|a b|*,a|a=b=c|a in (b)|` + strings.Repeat("a", 64)}
	selectors.each(t, "%s", func(t *testing.T, text string, valid bool) {
		_, programErr := label.Parse(text)
		_, chartErr := chart(t, oneHost+storageClass(fmt.Sprintf("poolSelector: %q", text)))
		wantVerdict(t, "poolSelector", valid, programErr, chartErr)
	})
}

func TestClassCanUseThePoolAndKMSOfAnotherHost(t *testing.T) {
	objects := validChart(t, twoHosts+"commonParameters: {poolSelector: '*'}\n"+storageClass("pool: far, encryption: on, kms: other"))
	if got := fmt.Sprint(firstOfKind(t, objects, "StorageClass")["parameters"]); got != "map[encryption:on kms:other pool:far]" {
		t.Errorf("the class has %s", got)
	}
}

func TestChartRefusesWhatContradictsTheRouter(t *testing.T) {
	for _, c := range []struct{ values, want string }{
		{twoHosts + "retiredPools: far", "also in hosts"},
		{outside + "router: {nodeSelector: {node-restriction.kubernetes.io/tarn-router: null}}", "any node can set"},
		{oneHost + "router: {replica: 1}", "/router"},
		{twoHosts + storageClass("pool: fast"), "one of tank, far"},
		{oneHost + storageClass("pool: tank, pool_selector: a"), "both pool and poolSelector"},
		{storageClass("poolSelector: a"), "needs a router"},
	} {
		if _, err := chart(t, c.values); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.values, err, c.want)
		}
	}
}

func TestPrometheusScrapesTheRouterInsteadOfTheController(t *testing.T) {
	objects := validChart(t, oneHost+"metrics: {enabled: true, podMonitor: {enabled: true}}\ncontrollerConfig: {volumeMetricsLimit: 5}")
	for kind, want := range map[string]string{
		"PodMonitor": "operator:NotIn values:[controller]", "NetworkPolicy": "port:19802", "Deployment": "containerPort:19802 name:metrics",
	} {
		if got := fmt.Sprint(firstOfKind(t, objects, kind)["spec"]); !strings.Contains(got, want) {
			t.Errorf("the %s lacks %q: %s", kind, want, got)
		}
	}
	if c := load(t, podOfKind(t, objects, "Deployment")); c.HTTPAddress != ":19802" || c.VolumeMetricsLimit != 5 {
		t.Errorf("the router has %+v", c)
	}
}
