package args

import (
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"
	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/datapath/export"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/manifests/render"
)

func storageClass(parameters string) string {
	return "kms: {name: vault, endpoint: /a}\nstorageClasses: [{name: a, parameters: {" + parameters + "}}]"
}

// checkParameters returns the program's error for a class. The service never
// starts, so it answers valid parameters with UNAVAILABLE.
func checkParameters(t *testing.T, parameters map[string]string) error {
	t.Helper()
	log := logrus.New()
	log.SetOutput(io.Discard)
	var unused struct{ export.Exporter }
	s, err := controller.New(controller.Config{Driver: config.DefaultDriverName, Log: log,
		Exporters: map[string]export.Exporter{volume.NFS: unused, volume.ISCSI: unused},
		Pools:     []pool.Config{{Name: "tank", Parent: "tank/csi", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.10")}}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, _, err := s.Capacity(t.Context(), parameters, nil); fault.Kind(err) != fault.Unavailable {
		return err
	}
	return input.CheckMountOptions(input.MountOptions(parameters["mountOptions"]))
}

func checkClass(t *testing.T, class render.Object) {
	t.Helper()
	parameters := map[string]string{}
	for key, value := range class["parameters"].(map[string]any) {
		var isText bool
		if parameters[key], isText = value.(string); !isText {
			t.Errorf("%s: Kubernetes refuses the %T in %s", class, value, key)
		}
	}
	if err := checkParameters(t, parameters); err != nil {
		t.Errorf("%s: %v", class, err)
	}
}

var ids = forms{`0|"1000"|1000660000|4294967294`, `-1|4294967295|nobody|1.5`}

var schedules = forms{`none|off|daily=7|"hourly=24,daily=7"|" Days: 7; keep-last = 3,"|hourly=0 yearly=0010`, `""|on|7|daily|daily=7d|daily=10000|last=3|daily=0|dayly=7|daily=7 days=8|daily=7weekly=4`}

var parameterForms = map[string]forms{
	"pool":               {`tank|" Tank"`, `fast`},
	"protocol":           {`NFS|" iscsi "`, `smb`},
	"fsType":             {`XFS|xfs, fstype: XFS|nfs|NFS4|nfs, protocol: nfs|nfs, squash: root`, `btrfs|xfs, fstype: ext4|nfs, protocol: iscsi`},
	"fs_type":            {`ext4|ext4, protocol: nfs`, `ntfs|ntfs, protocol: nfs`},
	"thin":               booleans,
	"keepDeleted":        {`7d|"2 Days"|1h30m|0|"Off"|3650d|1w|2 Weeks 1d|3 wks|521w`, `7|1M|-1h|3651d|522w|1y|forever`},
	"snapshots":          schedules,
	"backup":             {`None|off`, `""|daily=7`},
	"backups":            schedules,
	"rebind":             booleans,
	"localAccess":        booleans,
	"cloneMode":          {`Full`, `copy`},
	"encryption":         {`on|"True"|off|AES-256-GCM|aes-256-gcm, Encryption: "on"`, `aes|aes-128-gcm`},
	"kms":                {`Vault, encryption: on`, `"", encryption: on`},
	"relock":             {`never|"no"|on-unpublish, encryption: on`, `always`},
	"mountOptions":       {`hard|"hard , noatime"|""|vers = 4.2|x-a=b c|"sloppy,a b"|'context="a, b"'`, `a;b|"[hard]"|hard soft|bind|"hard,remount"|"-o hard"`},
	"squash":             {`Root|root_squash|no-root-squash`, `some|root, protocol: iscsi`},
	"anonuid":            ids,
	"anongid":            ids,
	"uid":                ids,
	"gid":                ids,
	"mode":               {`0777|777|0o755|"0o755"|"0644"|2775|0770, protocol: iscsi`, `"0778"|"17777"|rwx|true`},
	"zfs.compression":    {`LZ4|on|no|zstd-19|zstd-fast-500`, `best|1|zstd-20|gzip-0`},
	"zfs.recordsize":     {`128KiB|1m|1048576|512`, `100K|2M|256|1M, protocol: iscsi`},
	"zfs.volblocksize":   {`16k|128 KB`, `256K|16K, protocol: nfs|16K, fsType: nfs`},
	"zfs.sync":           {`Always`, `on`},
	"zfs.logbias":        {`throughput`, `fast`},
	"zfs.atime":          {`off|"True"`, `sometimes`},
	"zfs.xattr":          {`SA|on`, `file`},
	"zfs.acltype":        {`posixacl|off`, `on|"no"`},
	"zfs.copies":         {`1|3`, `4`},
	"zfs.dedup":          {`off|"sha256, verify"`, `edonr`},
	"zfs.primarycache":   {`Metadata`, `some`},
	"zfs.secondarycache": {`none`, `some`},
	"zfs.checksum":       {`SHA256|on`, `md5`},
}

func TestChartAndProgramReadParametersAlike(t *testing.T) {
	for key, f := range parameterForms {
		f.each(t, key+": %s", func(t *testing.T, text string, valid bool) {
			var typed map[string]string
			if err := yaml.Unmarshal([]byte("{"+text+"}"), &typed); err != nil {
				typed = map[string]string{key: strings.TrimPrefix(text, key+": ")} // a list reaches the program only as text
			}
			objects, err := chart(t, storageClass(text))
			if wantVerdict(t, text, valid, checkParameters(t, typed), err); valid {
				checkClass(t, firstOfKind(t, objects, "StorageClass"))
			}
		})
	}
}

func TestChartKnowsWhichParametersAreMutable(t *testing.T) {
	for _, key := range class.KnownParameters() {
		value, _, _ := strings.Cut(parameterForms[key].accepted, "|")
		if value == "" {
			t.Errorf("add %s to the chart's rules.yaml and to parameterForms", key)
		}
		_, err := chart(t, "attributesClasses: [{name: a, parameters: {"+key+": "+value+"}}]")
		if mutable := slices.Contains(class.MutableParameters(""), key); mutable != (err == nil) {
			t.Errorf("%s is mutable: %t; the chart returns %v", key, mutable, err)
		}
	}
}

func TestUnquotedParametersKeepTheirMeaning(t *testing.T) {
	for text, want := range map[string]string{
		"mode: 0777": "0777", "mode: 777": "777", "mode: 0o750": "0750", "mode: 02775": "2775", "mode: 1777": "1777", `mode: "511"`: "511",
		"uid: 1000660000": "1000660000", "zfs.atime: off": "off", "thin: no": "false", "zfs.recordsize: 128K": "128K",
	} {
		objects, err := chart(t, storageClass(text))
		if err != nil {
			t.Fatal(err)
		}
		key, _, _ := strings.Cut(text, ":")
		if got := firstOfKind(t, objects, "StorageClass").Text("parameters", key); got != want {
			t.Errorf("%s becomes %q, want %q", text, got, want)
		}
	}
}

func TestProgramAcceptsShippedClasses(t *testing.T) {
	for _, overlay := range render.Overlays {
		for _, o := range objectsOf(t, overlay) {
			if o.Text("kind") == "StorageClass" {
				checkClass(t, o)
			}
		}
	}
}
