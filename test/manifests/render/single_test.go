package render

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const (
	localOnly  = noPools + "localOnly: true\n"
	singleHost = "{name: a, pools: {name: tank}}"
)

func TestAHostWithoutAnAddressIsASingleMachine(t *testing.T) {
	got, notes := withoutCRDs(t, localOnly+listed(singleHost))
	want, _ := withoutCRDs(t, "localOnly: true\ncontroller: {nodeName: a}\npools: {name: tank, parent: tank/csi}")
	if diff := cmp.Diff(want, got); diff != "" || layout(got) != "controller 1x5, node eachx3" || strings.Contains(notes, "WARNING") {
		t.Errorf("the layout is %s, and the notes are %s\n%s", layout(got), notes, diff)
	}
}

func TestOnlyLocalOnlyOmitsTheControllersBudget(t *testing.T) {
	for values, want := range map[string]bool{
		"localAccess: true":           true,
		"":                            true,
		"localOnly: true":             false,
		localOnly + listed(innerHost): false,
	} {
		if got := layout(mustTemplate(t, values)); strings.Contains(got, "budget of controller") != want {
			t.Errorf("%s: got %s", values, got)
		}
	}
}

func TestASingleMachineRefusesWhatNeedsAnAddress(t *testing.T) {
	wantRefusals(t, map[string]string{
		localOnly:                    "set hosts, such as [{name: storage-1, pools: [{name: tank}]}]",
		noPools + listed(singleHost): "hosts[0].address is missing",
		localOnly + listed(singleHost, outerHost):                              "give each host its address",
		localOnly + listed("{name: a, inCluster: false, pools: {name: tank}}"): "remove inCluster",
		localOnly + listed("{name: a, pools: {name: tank, standbyEvery: 5m}}"): "cannot use standbyEvery",
		localOnly + listed(singleHost) + "router: {enabled: true}":             switchStep,
		"localOnly: true\n" + listed(singleHost):                               "contradict it",
	})
}

func TestASingleMachineCanGetARouterButNotLoseIt(t *testing.T) {
	single, grown := localOnly+listed(singleHost), noPools+listed(innerHost)+"nodeNetworks: 192.0.2.0/24"
	if _, err := upgradeWith(t, single, grown, ""); err != nil {
		t.Error(err)
	}
	if _, err := upgradeWith(t, grown, single, ""); !strings.Contains(fmt.Sprint(err), "keep hosts with their addresses") {
		t.Errorf("got %v", err)
	}
}

func TestAnUpgradeKeepsTheControllerOfASingleMachine(t *testing.T) {
	const outside = "{name: a, address: 192.0.2.10, pools: {name: tank}}"
	for to, want := range map[string]string{
		localOnly + listed(outside) + "router: {nodeNames: a}":                                           "inCluster: true",
		noPools + listed(outside) + "router: {nodeNames: a}":                                             "inCluster: true",
		noPools + listed(outside, "{name: b, address: 192.0.2.11, inCluster: true, pools: {name: big}}"): "inCluster: true",
		noPools + edited("{name: tank}", "{name: tank, parent: tank/k8s}"):                               "the parent tank/csi",
		noPools + listed(innerHost) + "nodeNetworks: []":                                                 "set nodeNetworks",
		localOnly + listed("{name: c, pools: {name: tank}}"):                                             "no Node has that name",
	} {
		if _, err := upgradeWith(t, localOnly+listed(singleHost), to, ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", to, err, want)
		}
	}
}

func TestPodsCanHaveNoTolerations(t *testing.T) {
	mustTemplate(t, "node: {tolerations: []}\ncontroller: {tolerations: []}")
}
