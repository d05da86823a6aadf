package args

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

const onePool = "pools: [{name: tank, parent: tank/csi, addresses: [192.0.2.10]}]\n"

// withPool adds a pool to settings that have no pools.
func withPool(settings string) string {
	if strings.HasPrefix(settings, "pools:") {
		return settings
	}
	return onePool + settings
}

// chart renders the chart with the text of a values file.
func chart(t *testing.T, text string) ([]render.Object, error) {
	t.Helper()
	values, err := render.ParseValues(withPool(text))
	if err != nil {
		t.Fatal(err)
	}
	if _, isSet := values["nodeNetworks"]; !isSet && values["localOnly"] == nil {
		values["nodeNetworks"] = []any{"0.0.0.0/0", "::/0"} // the chart needs some
	}
	return render.Template("tarn", values, render.Newest)
}

func firstOfKind(t *testing.T, objects []render.Object, kind string) render.Object {
	t.Helper()
	i := slices.IndexFunc(objects, func(o render.Object) bool { return o.Text("kind") == kind })
	if i < 0 {
		t.Fatalf("the chart has no %s", kind)
	}
	return objects[i]
}

func readConfig(t *testing.T, text string) (config.Config, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tarn.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c := config.Default()
	c.NodeName, c.HostName = "worker-1", "worker-1"
	if err := c.Read(path); err != nil {
		return c, err
	}
	err := c.Complete()
	return c, err
}

// forms lists spellings, separated by "|", that chart and program must both accept or both refuse.
type forms struct{ accepted, refused string }

func (f forms) each(t *testing.T, format string, test func(t *testing.T, text string, valid bool)) {
	for valid, list := range map[bool]string{true: f.accepted, false: f.refused} {
		for value := range strings.SplitSeq(list, "|") {
			text := fmt.Sprintf(format, value)
			t.Run(text, func(t *testing.T) { test(t, text, valid) })
		}
	}
}

// wantVerdict checks that both sides accept a valid text, and that the chart's refusal names the key.
func wantVerdict(t *testing.T, text string, valid bool, programErr, chartErr error) {
	t.Helper()
	if (programErr == nil) != valid || (chartErr == nil) != valid {
		t.Fatalf("valid: %t\nprogram: %v\nchart: %v", valid, programErr, chartErr)
	}
	key, _, _ := strings.Cut(text, ":")
	if !valid && (!strings.Contains(chartErr.Error(), key) || strings.Contains(chartErr.Error(), "executing")) {
		t.Errorf("the chart's message does not explain %s: %v", key, chartErr)
	}
}

var (
	booleans = forms{`true|no|"Yes"|" OFF "|"false"|0|1|f`, `maybe|2|""|[true]`}
	paths    = forms{`/a|" /a "|"/a "|"/a: #b"`, `a|5`}
	sockets  = forms{`unix:///a|unix:/a|/` + strings.Repeat("a", 106), `a|/|unix://a|tcp://a:1|/` + strings.Repeat("a", 107)}
)

var settings = map[string]forms{
	"protocols: %s":    {`nfs|NFS|" nfs "|"iSCSI, nfs"|[nfs, NFS]|[nfs iscsi]|Both|[iscsi, both]`, `smb|[]|""|{nfs: true}`},
	"driverName: %s":   {`a.b|" csi.example.com "`, `tarn|A.b|a..b|a-.b|a.b1|a.` + strings.Repeat("b", 62)},
	"retiredPools: %s": {`old|"Old, older"|[]|["007"]`, `tank|Tank|tank/csi|a-`},
	"events: %s":       booleans,
	"nodeNetworks: %s": {`192.0.2.0/24|"192.0.0.0/8, 2001:DB8::/32"|0.0.0.0/0|[192.0.2.128/25, 192.0.2.0/28]|"::/0, 0.0.0.0/0"`,
		`192.0.2.1/24|192.0.2.64/25|192.0.2.0|10.0.0.0/33|10.0.0.0/08|2001:db8::1/64|[""]|lan/0`},
	"pools: %s": {`{name: a, parent: a/b, addresses: 192.0.2.1}`, `tank|[{name: a}]|{name: a}`},
	"pools: [{name: a, parent: a/b, addresses: 192.0.2.1}, {addresses: 192.0.2.1, %s}]": {
		`name: b, parent: a/bc`, `name: a, parent: a/c|name: b, parent: a/b/c|name: b, parent: a/b/`},
	"pools: [{name: %s, parent: a/b, addresses: 192.0.2.1}]": {`" a "|"007"|"no"|"1e3"|"0o7"|"null"`, `Tank|a-|""|` + strings.Repeat("a", 31)},
	"pools: [{name: a, parent: %s, addresses: 192.0.2.1}]":   {`a/b/|" a/b "|"a/b "|"a/b: c"`, `a|/a/b|a/../b|a/.|a/b@c|1/a|a//b`},
	"pools: [{name: a, parent: a/b, addresses: %s}]": {
		`"192.0.2.1 192.0.2.2"|"[2001:db8::10]"|[["2001:db8::10"]]|"2001:0DB8:0:0:0:0:0:10"|"::1"|"64:ff9b::192.0.2.1"|"1:2:3:4:5:6:7::"`,
		`[]|nas|"192.0.2.1:2049"|192.0.2.256|192.0.2.01|192.0.2.1/24|0.0.0.0|224.0.0.1|169.254.0.1|255.255.255.255|"::"|"fe80::1"|"ff02::1"|` +
			`"::ffff:192.0.2.1"|"1::2::3"|"1:2:3::4:5::6"|"1:::2"|"1:2:3"|"1:2:3:4::5:6:7:8"|"2001:db8::1%eth0"|"12345::"`},
	"pools: [{name: a, parent: a/b, addresses: 192.0.2.1, %s}]": {
		`iscsiPort: "3261"|iscsiPort: 0|chap: None|chap: ""|chap: null`, `iscsiPort: 99999|iscsiPort: "99999"|iscsiPort: -1|chap: no|port: 1`},

	"directory: {%s}": {`address: ""|certDir: /a|iscsiOutage: 2 hours|nfsNetwork: 10.9.0.0/16`,
		`address: 9806|servers: 192.0.2.10|pools: {a: b}|redirectPort: 0|nfsNetwork: 10.0.0.0/25|nfsNetwork6: 10.0.0.0/8|nfsNetwork6: lan|port: 1`},
	"zoneFromLabel: %s": booleans,
	"router: {%s}":      {`port: 0`, `port: 9802`},
	"replication: {%s}": {`port: 9000|bandwidthBytes: 50Mi|standby: {interval: 1h}`, `port: 0|hosts: 192.0.2.11|bandwidthBytes: 50|standby: {host: 192.0.2.11}`},
	"backup: {%s}": {`restic: /a|restic: ""|targets: {name: " Offsite", repository: /r, secrets: /s}`,
		`restic: a|targets: a|targets: {name: a, repository: /r}|targets: {name: None, repository: /r, secrets: /s}|` +
			`targets: [{name: a, repository: /r, secrets: /s}, {name: A, repository: /r, secrets: /s}]`},
	"backup: {targets: {name: a, secrets: /s, repository: %q}}": {`s3:https://a:9000/b|sftp:me@a:/home/me@b`,
		`https://a|rest:https://me:pw@a|s3:id:a/b@c|sftp:me:pw@a:/b|rclone::s3,secret_access_key=a:b`},
	"backup: {targets: {name: a, secrets: /s, repository: /r, %s}}": {`bandwidthBytes: 64Ki|bandwidthBytes: 0|appendOnly: "yes"|timeout: 1 hour|options: s3.region=a|installation: " Production"|installation: ""|disks: " Segments"|disks: image`,
		`bandwidthBytes: 50|timeout: 2d|timeout: 5ms|options: a|options: rclone.args=--sftp-pass a|options: sftp.command=sshpass -p a|installation: All|installation: none|installation: "off"|installation: a/b|disks: segment`},
	"kms: %s": {`{name: " Vault", endpoint: /a}|[{name: a, endpoint: "unix:///a", timeout: 100ms}, {name: b, endpoint: /b, timeout: 5}]`,
		`a|{name: a}|{endpoint: /a}|{name: a b, endpoint: /a}|{name: a, endpoint: "unix:///@a"}|{name: a, endpoint: /a, timeout: 99ms}|` +
			`[{name: a, endpoint: /a}, {name: A, endpoint: /b}]`},

	"endpoint: %s":               sockets,
	"controllerEndpoint: %s":     sockets,
	"stateDir: %s":               paths,
	"runDir: %s":                 paths,
	"hostRoot: %s":               paths,
	"masterKeyFile: %s":          paths,
	"kmsKeyFile: %s":             {`/a`, `a`},
	"caSecret: %s":               {`a`, `a/b`},
	"hostName: %s":               {`a.lan`, `[a, b]`},
	"isolation: {%s}":            {`enabled: "yes", allow: "10.0.0.1, 2001:db8::/64"`, `enabled: 2|allow: lan|allow: 10.0.0.1/8`},
	"kubeconfig: %s":             paths,
	"masterKeySecret: %s":        {`a|" a "|""`, `A|a/b`},
	"keyService: {%s}":           {`port: "19806"|port: 0|configMap: a, nodeAccount: b|dir: /a|addresses: 192.0.2.1`, `port: 99999|configMap: ""|nodeAccount: a b|dir: a|addresses: a/b`},
	"nodeKeyFile: %s":            paths,
	"deleteForeignSnapshots: %s": booleans,
	"allowUnsafeCounters: %s":    booleans,
	"allowUnsafeCloning: %s":     booleans,
	"defaultKeepDeleted: %s":     {`0|7d|1h|3650d`, `7|59m|3651d`},
	"closeParents: %s":           booleans,
	"mode: %s":                   {`Controller`, `both`},
	"nodeName: %s":               {`Worker-1.lan`, `a_b|a..b`},
	"nodeAddresses: %s":          {`192.0.2.21`, `worker`},
	"portalHints: %s":            {`192.0.2.10`, `nas`},
	"maxVolumesPerNode: %s":      {`0|"100"|"0100"|"+5"|10000000`, `-1|many|"1.5"|true`},
	"topology: %s":               {`{zone: a}|{a.b/rack: 1, a.b/ssd: true}|{rack: "010"}`, `zone|{zone: a b}|{a/x: a, b/z: a}|{Zone: a, zone: a}|{-a: b}`},
	"iqnPrefix: %s":              {`IQN.2020-01.com.example:a`, `example.com`},
	"instance: %s":               {`Two|2|` + strings.Repeat("a", 123), `a_b|` + strings.Repeat("a", 124)},
	"httpAddress: %s":            {`9805|0|""|":9805"|localhost:9805|"[::1]:9805"|0.0.0.0:9805`, `99999|nas:9805|192.0.2.1|"::1:80"|true`},
	"volumeMetricsLimit: %s":     {`0|500|"500"`, `-1|all|true`},
	"otlpEndpoint: %s":           {`http://collector:4317/|""`, `collector:4317|http://collector|http://a:1/v1|http://u@a:1`},
	"operationTimeout: %s":       {`30|"30"|1.5|2 Minutes|1m30s|1h|1500ms`, `0|3601|1h1s|999ms|soon|-5s|1 month`},
	"reconcileInterval: %s":      {`1d|2 hrs 5 mins|0.125w`, `25h|1w`},
	"nvmeAuthentication: %s":     {`None|required`, `optional`},
	"iscsiOutage: %s":            {`1.5m`, `1.5`},
	"trimInterval: %s":           {`0|"0"|1w|90d`, `91d|-1h|weekly`},
	"importFrom: %s":             {`tank|[tank/k8s/, Fast]`, `/tank|tank@now`},
	"localOnly: %s":              booleans,
	"tuneVolumes: %s":            booleans,
	"logLevel: %s":               {`DEBUG|warn`, `fatal`},
	"logFormat: %s":              {`JSON`, `xml`},
	"log%s: info":                {`Level`, `_level`},
	"ephemeral: {%s}":            {`pool: tank|maxVolumes: 20000|defaultBytes: 1Mi, maxBytes: 2Mi`, `pool: A b|maxVolumes: 0|defaultBytes: 11Gi|size: 1`},
	"ephemeral: {maxBytes: %s}": {`10Gi|1.1Gi|10 GB|10gib|2G|1Pi|10737418240|1125899906842624|"2e9"`,
		`10g|10m|2Pi|1125899906842625|512Mi|4096|"2000000000.5"|big|-1`},
}

func TestChartAndProgramReadSettingsAlike(t *testing.T) {
	for format, f := range settings {
		f.each(t, format, func(t *testing.T, text string, valid bool) {
			values := "controllerConfig:\n  " + text
			if key, _, _ := strings.Cut(text, ":"); slices.Contains([]string{"protocols", "driverName", "events", "nodeNetworks", "kms", "pools", "retiredPools"}, key) {
				values = text
			}
			if !strings.HasPrefix(text, "nodeNetworks:") {
				text += "\nnodeNetworks: [0.0.0.0/0, '::/0']" // as chart adds them
			}
			want, programErr := readConfig(t, withPool(text))
			objects, chartErr := chart(t, values)
			if wantVerdict(t, text, valid, programErr, chartErr); !valid {
				return
			}
			got, err := readConfig(t, firstOfKind(t, objects, "ConfigMap").Text("data", "controller.yaml"))
			if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("the chart changes the configuration: %v\n%s", err, cmp.Diff(want, got))
			}
			for _, p := range podsOf(t, objects) {
				load(t, p)
			}
		})
	}
}

func TestEverySettingIsCompared(t *testing.T) {
	// The chart sets these keys in all files or in none. hosts_test.go covers them.
	formats := slices.AppendSeq([]string{"hosts:", "sharedSettings:"}, maps.Keys(settings))
	for _, field := range reflect.VisibleFields(reflect.TypeFor[config.Config]()) {
		key := field.Tag.Get("yaml")
		if key != "-" && !slices.ContainsFunc(formats, func(f string) bool { return strings.HasPrefix(f, key+":") }) {
			t.Errorf("add %s to the chart's rules.yaml and to the table of settings", key)
		}
	}
}

func TestSpellingsOfChartValuesRenderAlike(t *testing.T) {
	for typed, canonical := range map[string]string{
		`protocols: " NFS "`:           `protocols: [nfs]`,
		`snapshots: "no"`:              `snapshots: false`,
		`chap: {nodeKeyOnHost: "yes"}`: `chap: {nodeKeyOnHost: true}`,
		`ports: {node: "20000"}`:       `ports: {node: 20000}`,
		`node: {kubeletDir: /k/}`:      `node: {kubeletDir: /k}`,
		`portalHints: 192.0.2.9`:       `portalHints: [192.0.2.9]`,

		`ephemeral: {pool: " tank", maxBytes: 1Ti}`:                `ephemeral: {pool: tank, maxBytes: 1099511627776}`,
		`csiDriver: {fsGroupPolicy: none, storageCapacity: "off"}`: `csiDriver: {fsGroupPolicy: None}`,

		`storageClasses: [{name: a, parameters: {}, default: "no", mountOptions: hard, reclaimPolicy: retain}]`: `storageClasses:
- {name: a, parameters: {}, mountOptions: [hard], reclaimPolicy: Retain}`,
	} {
		got, gotErr := chart(t, typed)
		want, wantErr := chart(t, canonical)
		if diff := cmp.Diff(want, got); gotErr != nil || wantErr != nil || diff != "" {
			t.Errorf("%s: %v, %v\n%s", typed, gotErr, wantErr, diff)
		}
	}
}

func TestChartKeepsTextAsText(t *testing.T) {
	const dir = "/a, b: {c} #d"
	objects, err := chart(t, `
node: {kubeletDir: "`+dir+`", priorityClassName: "true"}
chap: {nodeKeysSecret: "null", secretsNamespace: "123"}
storageClasses: [{name: "1e3", parameters: {}}]
ephemeral: {pool: tank, maxBytes: 1Pi, maxVolumes: 10000000}`)
	if err != nil {
		t.Fatal(err)
	}
	objects = slices.DeleteFunc(objects, func(o render.Object) bool {
		return slices.Contains([]string{"tarn-keys", "tarn-claims", "tarn-node-loss"}, o.Text("metadata", "name"))
	})
	node := podsOf(t, objects)[1]
	c, volumes := load(t, node), items(node.spec, "volumes")
	for want, got := range map[string]string{
		"1e3":  firstOfKind(t, objects, "StorageClass").Text("metadata", "name"),
		"123":  firstOfKind(t, objects, "Role").Text("metadata", "namespace"),
		"true": render.Object(node.spec).Text("priorityClassName"),
		"null": render.Object(named(t, volumes, "key")).Text("secret", "secretName"),

		dir + "/plugins_registry":   render.Object(named(t, volumes, "registration")).Text("hostPath", "path"),
		"1125899906842624 10000000": fmt.Sprint(c.Ephemeral.MaxBytes, c.Ephemeral.MaxVolumes),

		"unix://" + dir + "/plugins/io.github.tarn-csi/csi.sock": c.Endpoint,
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	// YAML has already changed these values when the chart reads them.
	for _, text := range []string{
		"image: {tag: 1.10}", "pools: [{name: 010, parent: a/b, addresses: 192.0.2.1}]", "snapshotClasses: [{name: no}]",
		storageClass("mode: 0644"), storageClass("mode: 500"),
	} {
		if _, err := chart(t, text); err == nil || !strings.Contains(err.Error(), "in quotes") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
