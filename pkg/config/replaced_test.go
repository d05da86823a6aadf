package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

const singleHost = "mode: controller\npools: [{name: tank, parent: tank/csi, addresses: [192.0.2.1]}]\n"

// connectingLines maps each setting with which 0.6.0 connected machines to an example.
var connectingLines = map[string]string{
	"directory.servers":        "directory: {servers: [192.0.2.1, 192.0.2.2]}",
	"directory.pools":          "directory: {pools: {tank: [192.0.2.1, 192.0.2.2]}}",
	"replication.hosts":        "replication: {hosts: 192.0.2.2}",
	"replication.standby.host": "replication: {standby: {host: 192.0.2.2, interval: 5m}}",
	"router.port":              "router: {port: 9802}",
	"router.pools":             "router: {pools: [{name: tank, hosts: [192.0.2.1]}]}",
}

func TestAMachineThatNeedsAReplacedSettingIsRefused(t *testing.T) {
	refused := func(text, want string) {
		t.Helper()
		if _, err := load(t, "--config="+file(t, text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s\ngives %v, want %q", text, err, want)
		}
	}
	for key, line := range connectingLines {
		refused(singleHost+line, "this machine has "+key+" without it")
		refused("mode: node\n"+line, "Switch to the list of hosts")
	}
	refused(singleHost+"directory: {address: 9806}", "this machine has directory.address without it")
	refused(singleHost+"portalHints: &all [192.0.2.2]\ndirectory: {servers: *all}", "this machine has directory.servers without it")
	refused(strings.Replace(listedHost, ", standbyEvery: 1h", "", 1)+connectingLines[standbyHostKey], "set standbyEvery")
	refused(listedHost+"router: {nodeNames: [a]}", `"router.nodeNames" is unknown: remove its section`)
}

func TestASwitchedMachineKeepsItsOldLines(t *testing.T) {
	want, err := load(t, "--config="+file(t, listedHost))
	if err != nil {
		t.Fatal(err)
	}
	for key, line := range connectingLines {
		got, err := load(t, "--config="+file(t, listedHost+"sharedCertificates: false\n"+line))
		if err != nil || len(got.Warnings) != 1 || !strings.Contains(got.Warnings[0], key) {
			t.Errorf("%s gives the warnings %q, %v", line, got.Warnings, err)
		}
		if got.Warnings, got.Origin = nil, want.Origin; !reflect.DeepEqual(got, want) {
			t.Errorf("%s has an effect:\n%+v", line, got)
		}
	}
}

func TestACopyOfTheReleasedSampleStillLoads(t *testing.T) {
	const unused = `directory: {address: "", servers: null, pools: {}, certDir: /var/lib/tarn/certs/host}
replication: {hosts: [], standby: {host: "", pools: , interval: 5m}}
router: {port: 0}
sharedCertificates: true`
	if c, err := load(t, "--config="+file(t, singleHost+unused)); err != nil || len(c.Warnings) > 0 {
		t.Errorf("got %q, %v", c.Warnings, err)
	}
}
