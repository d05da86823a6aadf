package render

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

const (
	notesFile  = "tarn/templates/NOTES.txt"
	innerHost  = "{name: a, address: 192.0.2.10, inCluster: true, pools: {name: tank}}"
	secondHost = "{name: b, address: 192.0.2.11, inCluster: true, pools: {name: tank, standbyEvery: 5m}}"
	outerHost  = "{name: nas, address: 192.0.2.12, pools: [{name: far}, {name: tank, parent: big/csi}]}"
)

func listed(hosts ...string) string { return "hosts: [" + strings.Join(hosts, ", ") + "]\n" }

// edited returns a list with one change to innerHost.
func edited(from, to string) string { return listed(strings.Replace(innerHost, from, to, 1)) }

func TestOneUpgradeGivesOneHostTheList(t *testing.T) {
	const from = "controller: {nodeName: a}\n"
	to := from + listed(innerHost, outerHost)
	got, gotErr := upgradeWith(t, from, to, "")
	want, wantErr := renderFiles("tarn", combinedWith(t, to), Newest, nil)
	exceptNotes := cmpopts.IgnoreMapEntries(func(name, _ string) bool { return name == notesFile })
	if diff := cmp.Diff(want, got, exceptNotes); gotErr != nil || wantErr != nil || diff != "" {
		t.Errorf("with a cluster: %v, without: %v\n%s", gotErr, wantErr, diff)
	}
	if notes := got[notesFile]; strings.Count(notes, "machines invite") != 1 || !strings.Contains(notes, "hosts replaces it") {
		t.Errorf("the notes are %s", notes)
	}
}

func TestSwitchToHostsChangesNoPool(t *testing.T) {
	for _, c := range []struct{ values, want string }{
		{edited("tank", "other"), "lacks the pool tank"},
		{edited("tank", "tank, parent: a/b"), `changes parent of the pool tank to "a/b": keep "tank/csi"`},
		{edited("tank", "tank, chap: none"), "changes chap"},
		{edited("tank", "tank, iscsiPort: 3261"), "changes iscsiPort"},
		{edited("tank", "tank, zone: a"), "changes zone"},
		{edited("tank", "tank, addresses: [192.0.2.10, 10.0.0.1]"), "changes the addresses"},
		{edited(".10", ".9"), "changes the addresses"},
		{edited("true", "false"), "removes the controller"},
		{listed(innerHost) + "controller: {nodeName: b}", "removes the controller"},
		{listed(outerHost, innerHost), "list tank first"},
	} {
		if _, err := Template("tarn", combinedWith(t, c.values), Newest); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.values, err, c.want)
		}
	}
}

func TestUpgradeOfHosts(t *testing.T) {
	for _, c := range []struct{ to, want string }{
		{listed(outerHost) + "router: {nodeNames: b}", ""}, // the older values are stale by now
		{listed(outerHost), "list two trusted nodes in router.nodeNames"},
		{edited("name: a", "name: c"), "no Node has that name"},
		{"controller: {nodeName: a}", "keep hosts"},
	} {
		if _, err := upgradeWith(t, listed(innerHost, outerHost), c.to, ""); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.to, err, c.want)
		}
	}
}

func TestHostsPlaceThePods(t *testing.T) {
	placement := regexp.MustCompile(`replicas:\d|values:\[\w\]|podAntiAffinity|tarn-[\w-]+:true`)
	for _, c := range []struct{ values, controller, router string }{
		{listed(innerHost, secondHost, outerHost), "replicas:2 values:[a] values:[b] podAntiAffinity", "replicas:2 values:[a] values:[b]"},
		{listed(innerHost) + "router: {nodeNames: c, hostNetwork: true}", "replicas:1 values:[a]", "replicas:1 values:[c]"},
		{listed(innerHost) + "router: {enabled: true}", "replicas:1 values:[a]", "replicas:2 tarn-router:true"},
		{listed(outerHost) + "pools: []", "", "replicas:2 tarn-router:true"},
	} {
		objects, err := Template("tarn", combinedWith(t, c.values), Newest)
		got := map[string]string{}
		for _, o := range objects {
			got[o.Text("kind")] = strings.Join(placement.FindAllString(fmt.Sprint(o["spec"]), -1), " ")
		}
		if err != nil || got["StatefulSet"] != c.controller || got["Deployment"] != c.router {
			t.Errorf("%s: controller %q, router %q, %v", c.values, got["StatefulSet"], got["Deployment"], err)
		}
	}
}

func TestNotesWarnOfIgnoredValues(t *testing.T) {
	for _, c := range []struct{ values, want string }{
		{"", ""},
		{listed(innerHost, outerHost) + "pools: []", "all routers run on a,"},
		{listed(outerHost) + "pools: []\nretiredPools: old\ncontrollerConfig: {replication: {port: 2000}}", ""},
		{listed(innerHost, secondHost) + "sharedCertificates: false\ndirectory: {servers: 192.0.2.10}", "directory.servers|pools"},
		{listed(outerHost) + "pools: []\ncontroller: {enabled: false}\ncontrollerConfig: {closeParents: true}", "controller.enabled|controllerConfig.closeParents"},
		{listed(outerHost) + "pools: []\ncontrollerConfig: {closeParents: false, trimInterval: 0}", "controllerConfig.closeParents|controllerConfig.trimInterval"},
		{"router: {nodeNames: a}", "router.nodeNames"},
		{"controllerConfig: {iscsiOutage: 1h}", "controllerConfig.iscsiOutage"},
	} {
		files, err := renderFiles("tarn", combinedWith(t, c.values), Newest, nil)
		got := strings.Split(files[notesFile], "WARNING: ")[1:]
		if want := strings.FieldsFunc(c.want, func(r rune) bool { return r == '|' }); err != nil || !slices.EqualFunc(got, want, strings.HasPrefix) {
			t.Errorf("%s: got %q, %v; want %q", c.values, got, err, want)
		}
	}
}
