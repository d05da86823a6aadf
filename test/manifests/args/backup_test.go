package args

import (
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/test/lab/markdown"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

const offsite = "backup: {resticImage: 'restic/restic:0.18.1', targets: {name: Off_Site, repository: 's3:example.com/a', secret: restic-keys, bandwidthBytes: 50Mi, installation: Production}}\n"

func TestOnlyTheControllerGetsResticAndItsSecret(t *testing.T) {
	for _, layout := range []string{"", "nameSuffix: -b", oneHost} {
		objects, err := chart(t, offsite+"commonParameters: {backup: off_site}\nglobal: {imageRegistry: example.com}\n"+layout)
		if err != nil {
			t.Fatal(err)
		}
		c, err := readConfig(t, firstOfKind(t, objects, "ConfigMap").Text("data", "controller.yaml"))
		if err != nil || len(c.Backup.Targets) != 1 || c.Backup.Targets[0].BandwidthBytes != 50<<20 {
			t.Fatalf("%s: %v, %v", layout, c.Backup, err)
		}
		spec := podsOf(t, []render.Object{firstOfKind(t, objects, "StatefulSet")})[0].spec
		mounts, copier := items(named(t, items(spec, "containers"), "tarn"), "volumeMounts"), named(t, items(spec, "initContainers"), "restic")
		for _, pair := range [][2]any{
			{named(t, mounts, "backup-0")["mountPath"], c.Backup.Targets[0].Secrets},
			{named(t, items(spec, "volumes"), "backup-0")["projected"], "map[defaultMode:256 sources:[map[secret:map[name:restic-keys optional:true]] map[secret:map[name:restic-keys-repository optional:true]]]]"},
			{named(t, mounts, "restic")["mountPath"], path.Dir(c.Backup.Restic)},
			{named(t, items(copier, "volumeMounts"), "restic")["mountPath"], path.Dir(c.Backup.Restic)},
			{copier["command"], "[cp /usr/bin/restic " + c.Backup.Restic + "]"},
			{c.Backup.Targets[0].Installation, "production"},
			{copier["image"], "example.com/restic/restic:0.18.1"},
			{strings.Count(fmt.Sprintf("%#v", objects), `"restic-keys"`), "1"},
		} {
			if fmt.Sprint(pair[0]) != pair[1] {
				t.Errorf("%s: got %v, want %v", layout, pair[0], pair[1])
			}
		}
	}
}

func TestTheValuesOfTheManualGiveUsableClassesWithBackups(t *testing.T) {
	page, err := os.ReadFile(path.Join(render.Root(), "docs/backups.md"))
	if err != nil {
		t.Fatal(err)
	}
	values := ""
	for _, b := range markdown.Parse(string(page)).Blocks {
		if strings.HasPrefix(b.Text, "# backup-values.yaml\n") {
			values += b.Text + "\n"
		}
	}
	objects, err := chart(t, values)
	if err != nil {
		t.Fatal(err)
	}
	if class := firstOfKind(t, objects, "StorageClass"); class.Text("parameters", "backup") != "offsite" || class.Text("parameters", "mode") != "0777" {
		t.Errorf("%s lacks the target or the mode", class)
	}
}

func TestChartRendersNoBackupWithoutATarget(t *testing.T) {
	want, wantErr := chart(t, "")
	for _, text := range []string{"backup: {resticImage: 'restic/restic:0.18.1'}", "backup: null"} {
		if got, err := chart(t, text); err != nil || wantErr != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: %v, %v\n%s", text, err, wantErr, cmp.Diff(want, got))
		}
	}
}

func TestChartRefusesBackupsThatWouldNotRun(t *testing.T) {
	for text, want := range map[string]string{
		offsite + outside: "/etc/tarn/tarn.yaml",
		offsite + "controllerConfig: {backup: {targets: []}}":                   "remove one",
		offsite + "controllerConfig: {backup: {restic: /a}}":                    "remove one",
		offsite + "commonParameters: {backup: other}":                           "add it to backup.targets",
		"attributesClasses: [{name: a, parameters: {backup: a}}]":               "add it to backup.targets",
		"backup: {targets: {name: a, repository: /a}}":                          "secret is missing",
		"backup: {targets: {name: a, repository: /a, secret: {A: hunter2}}}":    "name of a Secret",
		"backup: {targets: {name: a, repository: 'rest:http://a:hunter2@b/c'}}": "without a password",
		"backup: {targets: ['rest:http://a:hunter2@b/c']}":                      "KEY: VALUE",
	} {
		if _, err := chart(t, text); !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
