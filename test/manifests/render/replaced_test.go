package render

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const switchStep = `follow "Switch to the list of hosts"`

// layoutsWithoutTheList has the values of each way in which 0.6.0 connected machines without hosts.
var layoutsWithoutTheList = []string{
	"controller: {enabled: false}\nportalHints: 192.0.2.10\n",
	"directory: {servers: [192.0.2.10, 192.0.2.11], hostSecret: own}\n",
	"directory: {servers: 192.0.2.10}\ncontrollerConfig: {replication: {hosts: [192.0.2.10, 192.0.2.11], standby: {host: 192.0.2.11, interval: 1h}}}\n",
	"router: {enabled: true, nodeNames: a, certSecret: own, pools: [{name: tank, hosts: 192.0.2.10, zone: a}]}\n",
	"controllerConfig: {directory: {address: 9806}, router: {port: 9802}}\n",
	"nodeConfig: {directory: {pools: {tank: [192.0.2.10, 192.0.2.11]}}}\n",
}

func TestValuesWithoutTheListAreRefused(t *testing.T) {
	for _, values := range layoutsWithoutTheList {
		for _, more := range []string{"", "sharedCertificates: false"} {
			_, err := Template("tarn", combinedWith(t, values+more), Newest)
			wantResult(t, values+more, err, switchStep)
		}
	}
	// Without a cluster, only this value shows that the switch has ended.
	_, err := Template("tarn", combinedWith(t, layoutsWithoutTheList[1]+listed(innerHost)), Newest)
	wantResult(t, "an unfinished switch", err, switchStep)
}

func TestASwitchedInstallationKeepsItsOldValues(t *testing.T) {
	list := edited("tank", "tank, zone: a")
	clean, err := Template("tarn", combinedWith(t, list+"pools: []"), Newest)
	if err != nil {
		t.Fatal(err)
	}
	for _, values := range layoutsWithoutTheList {
		if strings.Contains(values, "portalHints") {
			values = "controller: {enabled: false}\npools: []\n"
		}
		got, err := Template("tarn", combinedWith(t, values+list+"sharedCertificates: false"), Newest)
		if err != nil {
			t.Errorf("%s: %v", values, err)
			continue
		}
		for i, o := range got {
			if diff := cmp.Diff(clean[i]["metadata"], o["metadata"]); diff != "" || strings.Contains(o.Text("data", "controller.yaml")+o.Text("data", "node.yaml"), "192.0.2.11") {
				t.Errorf("%s changes %s: %s%v", values, o, diff, o["data"])
			}
		}
	}
}

// The values of 0.6.0 that `helm upgrade --reuse-values` passes on connect nothing.
func TestTheReleasedDefaultsAreAccepted(t *testing.T) {
	const defaults = `sharedCertificates: true
controller: {enabled: true}
router: {enabled: false, pools: [], certSecret: tarn-directory-router}
directory: {servers: [], hostSecret: tarn-directory-host, nodeSecret: tarn-directory-node}
`
	for _, layout := range []string{"", listed(innerHost) + "pools: []"} {
		if diff := cmp.Diff(mustTemplate(t, layout), mustTemplate(t, defaults+layout)); diff != "" {
			t.Errorf("%s:\n%s", layout, diff)
		}
	}
}

func TestAClusterThatUsesSharedCertificatesIsRefused(t *testing.T) {
	secret := func(name string) string {
		return "\n---\n{apiVersion: v1, kind: Secret, metadata: {name: " + name + "}}"
	}
	mounting := func(kind, name string) string {
		return "{apiVersion: apps/v1, kind: " + kind + ", metadata: {name: " + name + "}, spec: {template: {spec: {volumes: [{name: certs, secret: {secretName: own}}]}}}}"
	}
	for name, c := range map[string]struct{ objects, want string }{
		"nodes":                       {mounting("DaemonSet", "tarn-node") + secret("own"), "uses the Secret own"},
		"controller":                  {mounting("StatefulSet", "tarn-controller") + secret("own"), switchStep},
		"routers":                     {mounting("Deployment", "tarn-router") + secret("own"), switchStep},
		"sidecars on a host":          {secret("tarn-controller-token"), switchStep},
		"the list from the start":     {mounting("DaemonSet", "tarn-node"), ""},
		"a Secret that no pod mounts": {secret("tarn-directory-node"), ""},
	} {
		_, err := upgradeWith(t, listed(innerHost), listed(innerHost), c.objects)
		wantResult(t, name, err, c.want)
	}
}
