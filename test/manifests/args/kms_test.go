package args

import (
	"path"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/manifests/render"
)

func TestControllerFindsTheKMSProvider(t *testing.T) {
	suffixed, err := chart(t, "nameSuffix: -b\nkmsProvider: {enabled: 'yes'}")
	if err != nil {
		t.Fatal(err)
	}
	for name, objects := range map[string][]render.Object{"overlay": objectsOf(t, "encrypted"), "chart": suffixed} {
		p := podsOf(t, []render.Object{firstOfKind(t, objects, "StatefulSet")})[0]
		tarn, kms := named(t, items(p.spec, "containers"), "tarn"), named(t, items(p.spec, "containers"), "kms")
		socket := hostPath(t, p, "kms", strings.TrimPrefix(flag(t, kms, "endpoint"), "unix://"))
		if got := named(t, items(tarn, "env"), "TARN_KMS")["value"]; got != "local=unix://"+socket {
			t.Errorf("%s: the controller uses %v, but the provider listens on %s", name, got, socket)
		}
		if kms["image"] != tarn["image"] {
			t.Errorf("%s: the provider's image is %v", name, kms["image"])
		}
		mount := named(t, items(kms, "volumeMounts"), "kms-keys")
		if named(t, items(tarn, "env"), "TARN_KMS_KEY_FILE")["value"] != flag(t, kms, "key-file") ||
			named(t, items(tarn, "volumeMounts"), "kms-keys")["mountPath"] != mount["mountPath"] {
			t.Errorf("%s: the controller cannot read the provider's keys: %v", name, tarn)
		}
		secret := named(t, items(p.spec, "volumes"), "kms-keys")["secret"].(map[string]any)
		if mount["mountPath"] != path.Dir(flag(t, kms, "key-file")) || secret["defaultMode"] != float64(0o400) {
			t.Errorf("%s: the Secret %v is mounted as %v", name, secret, mount)
		}
	}
}

func TestChartRefusesAMisplacedKMSProvider(t *testing.T) {
	for _, text := range []string{outside, "kms: {name: Local, endpoint: /a}"} {
		if _, err := chart(t, "kmsProvider: {enabled: true}\n"+text); err == nil || !strings.Contains(err.Error(), "kmsProvider") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestPodsHaveTheNamesOfTheSecretsToRestore(t *testing.T) {
	values, err := render.ParseValues(`
hosts: [{name: a, address: 192.0.2.10, inCluster: true, pools: [{name: tank}]}]
nodeNetworks: [192.0.2.0/24]
kmsProvider: {enabled: true, secret: keys}
backup: {targets: [{name: Far, repository: /backups, secret: offsite}]}`)
	if err != nil {
		t.Fatal(err)
	}
	objects, err := render.Template("tarn", values, render.Newest)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range podsOf(t, []render.Object{firstOfKind(t, objects, "StatefulSet"), firstOfKind(t, objects, "Deployment")}) {
		tarn := named(t, items(p.spec, "containers"), "tarn")
		if got := named(t, items(tarn, "env"), "KEY_SECRETS")["value"]; got != "kms=keys,backup/far=offsite" {
			t.Errorf("KEY_SECRETS is %v", got)
		}
	}
}
