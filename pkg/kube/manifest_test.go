package kube_test

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	driver = "io.github.tarn-csi"
	gib    = 1 << 30
)

var subdomain = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$`)

func lasting(id, name, protocol string, bytes int64, caps ...volume.Capability) record.Recoverable {
	v := record.Recoverable{Name: name, UUID: strings.Repeat(id[len(id)-1:], 32), Protocol: protocol, Capabilities: caps}
	v.ID, v.CapacityBytes, v.Context = id, bytes, map[string]string{"protocol": protocol}
	return v
}

func mount(m volume.AccessMode, fsType string) volume.Capability {
	return volume.Capability{Type: volume.Mount, Mode: m, FSType: fsType}
}

func owned(v record.Recoverable, namespace, claim, object string) record.Recoverable {
	v.Owner.Namespace, v.Owner.Claim, v.Owner.Volume = namespace, claim, object
	return v
}

// write returns the YAML for list and checks that it round-trips.
func write(t *testing.T, list []kube.PersistentVolume) string {
	t.Helper()
	var out bytes.Buffer
	if err := kube.WriteManifests(&out, list); err != nil {
		t.Fatal(err)
	}
	d := yaml.NewDecoder(bytes.NewReader(out.Bytes()))
	d.KnownFields(true)
	for _, want := range list {
		var got kube.PersistentVolume
		if err := d.Decode(&got); err != nil {
			t.Fatalf("%v\n%s", err, out.String())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("read back, it differs (-want +got)\n%s", diff)
		}
	}
	return out.String()
}

func TestManifestsMatchGoldenFile(t *testing.T) {
	xfs := lasting("tank/b", "pvc-b", volume.ISCSI, 3*gib/2, mount(volume.SingleNodeSingleWriter, "xfs"))
	xfs.Context["fsType"], xfs.Context["mountOptions"] = "xfs", "noatime,discard"
	block := lasting("tank/c", "pvc-c", volume.ISCSI, 10*gib, volume.Capability{Type: volume.Block, Mode: volume.MultiNodeMultiWriter})
	block.Context["fsType"] = "ext4"
	list, warnings := kube.PersistentVolumes(driver, []record.Recoverable{
		owned(lasting("tank/a", "pvc-a", volume.NFS, 5*gib, mount(volume.MultiNodeMultiWriter, ""), mount(volume.MultiNodeReaderOnly, "")), "shop", "data", "pvc-a"),
		owned(xfs, "shop", "db", "pvc-b"),
		block,
	}, kube.Classes{volume.NFS: "tarn-nfs", volume.ISCSI: "tarn-ext4", "iscsi/xfs": "tarn-xfs"})
	if len(warnings) > 0 {
		t.Errorf("warnings: %q", warnings)
	}
	golden, err := os.ReadFile("testdata/volumes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(golden), write(t, list)); diff != "" {
		t.Errorf("it differs (-want +got)\n%s", diff)
	}
}

func TestAccessModes(t *testing.T) {
	all := func(list ...volume.AccessMode) (caps []volume.Capability) {
		for _, m := range list {
			caps = append(caps, mount(m, ""))
		}
		return caps
	}
	for _, c := range []struct {
		caps []volume.Capability
		want string
	}{
		{all(volume.SingleNodeWriter), "ReadWriteOnce"},
		{all(volume.SingleNodeMultiWriter), "ReadWriteOnce"},
		{all(volume.SingleNodeWriter, volume.SingleNodeMultiWriter), "ReadWriteOnce"},
		{all(volume.SingleNodeSingleWriter), "ReadWriteOncePod"},
		{all(volume.SingleNodeSingleWriter, volume.MultiNodeReaderOnly), "ReadOnlyMany ReadWriteOnce"},
		{all(volume.SingleNodeSingleWriter, volume.SingleNodeWriter), "ReadWriteOnce"},
		{all(volume.SingleNodeReaderOnly), "ReadOnlyMany"},
		{all(volume.MultiNodeSingleWriter), "ReadWriteMany"},
		// A PersistentVolume has only one volume mode.
		{append(all(volume.SingleNodeWriter), volume.Capability{Type: volume.Block, Mode: volume.MultiNodeMultiWriter}), "ReadWriteOnce"},
	} {
		list, _ := kube.PersistentVolumes(driver, []record.Recoverable{lasting("tank/a", "a", volume.NFS, gib, c.caps...)}, nil)
		if got := strings.Join(list[0].Spec.AccessModes, " "); got != c.want || list[0].Spec.VolumeMode != "Filesystem" {
			t.Errorf("%v: %s, want %s", c.caps, got, c.want)
		}
	}
	for m := volume.SingleNodeWriter; m.Known(); m++ {
		list, _ := kube.PersistentVolumes(driver, []record.Recoverable{lasting("tank/a", "a", volume.NFS, gib, mount(m, ""))}, nil)
		if modes := list[0].Spec.AccessModes; len(modes) != 1 || modes[0] == "" {
			t.Errorf("%s: %q", m, modes)
		}
	}
}

// Arbitrary owner and volume names yield one object with a valid name. It has a claimRef
// only if the claim name is valid.
func TestHostileNames(t *testing.T) {
	for _, name := range []string{
		"", "x\"\n---\nkind: Secret", `"},{"`, "a: b", "- a", "{a", "*a", "&a", "!!str a", "# a", "a #b", "%YAML", "@", "`", "\x00", "\u2028", "\u00fc", "A", "_a", "a_b", "-a", "a-", "a..b", ".a", "../x", "a/b", strings.Repeat("a", 254), "a\n", "<script>",
	} {
		v := owned(lasting("tank/a", name, volume.NFS, gib, mount(volume.SingleNodeWriter, "")), name, name, name)
		list, warnings := kube.PersistentVolumes(driver, []record.Recoverable{v}, kube.Classes{volume.NFS: "c"})
		text := write(t, list)
		if strings.Count(text, "kind:") != 1 || list[0].Metadata.Name != "tarn-"+v.UUID || list[0].Spec.ClaimRef != nil || list[0].Spec.StorageClass != "" {
			t.Errorf("%q:\n%s", name, text)
		}
		if want := min(len(name), 1); len(warnings) != want || want == 1 && strings.ContainsAny(warnings[0], "\n\x00\u2028") {
			t.Errorf("%q: warnings %q", name, warnings)
		}
	}
}

// A claimRef requires a valid namespace, which cannot contain dots.
func TestANamespaceIsALabel(t *testing.T) {
	for _, namespace := range []string{"", "a.b", "A", strings.Repeat("a", 64)} {
		v := owned(lasting("tank/a", "a", volume.NFS, gib, mount(volume.SingleNodeWriter, "")), namespace, "data", "")
		list, warnings := kube.PersistentVolumes(driver, []record.Recoverable{v}, kube.Classes{volume.NFS: "fast"})
		if list[0].Spec.ClaimRef != nil || list[0].Spec.StorageClass != "" || len(warnings) != 1 {
			t.Errorf("%q: %+v, warnings %q", namespace, list[0].Spec, warnings)
		}
	}
}

// Names that YAML 1.1 or 1.2 would parse as another type are quoted.
func TestNamesThatLookLikeOtherValues(t *testing.T) {
	for _, name := range []string{"true", "no", "on", "y", "null", "0", "0123", "0o17", "0x1f", "0b1", "1e3", "1.5", "12e03", "2026-11-30", "190"} {
		v := owned(lasting("tank/a", "a", volume.NFS, gib, mount(volume.SingleNodeWriter, "")), "shop", name, name)
		list, _ := kube.PersistentVolumes(driver, []record.Recoverable{v}, kube.Classes{volume.NFS: name})
		text := write(t, list)
		if n := strings.Count(text, `name: "`+name+"\"\n"); n != 2 || !strings.Contains(text, `storageClassName: "`+name+`"`) {
			t.Errorf("%s is not quoted:\n%s", name, text)
		}
	}
}

// If two volumes record the same claim, the operator must choose between them.
func TestAClaimOfTwoVolumesGetsNeither(t *testing.T) {
	rw := mount(volume.SingleNodeWriter, "")
	list, warnings := kube.PersistentVolumes(driver, []record.Recoverable{
		owned(lasting("tank/a", "a", volume.NFS, gib, rw), "shop", "data", "pvc-1"),
		owned(lasting("tank/b", "b", volume.NFS, gib, rw), "shop", "data", "pvc-2"),
		owned(lasting("tank/c", "c", volume.NFS, gib, rw), "bank", "data", "pvc-2"),
		lasting("tank/d", "pvc-1", volume.NFS, gib, rw),
		lasting("tank/e", "e", volume.NFS, gib, rw),
	}, kube.Classes{volume.NFS: "fast"})
	var got []string
	for _, o := range list {
		line := o.Metadata.Name + " " + o.Spec.StorageClass
		if r := o.Spec.ClaimRef; r != nil {
			line += " " + r.Namespace + "/" + r.Name
		}
		got = append(got, line)
		if !subdomain.MatchString(o.Metadata.Name) {
			t.Errorf("no object can be named %q", o.Metadata.Name)
		}
	}
	id := func(s string) string { return "tarn-" + strings.Repeat(s, 32) }
	want := []string{id("a") + " ", id("b") + " ", id("c") + " fast bank/data", id("d") + " ", "e "}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("it differs (-want +got)\n%s", diff)
	}
	if len(warnings) != 2 || !strings.Contains(warnings[0], "shop/data owns several volumes (tank/a and tank/b)") {
		t.Errorf("warnings: %q", warnings)
	}
}

func TestParseClasses(t *testing.T) {
	for _, c := range []struct {
		given string
		want  kube.Classes // nil: refused
	}{
		{"", kube.Classes{}},
		{"fast", kube.Classes{"nfs": "fast", "iscsi": "fast", "nvme": "fast"}},
		{"nfs=a iscsi=b.c", kube.Classes{"nfs": "a", "iscsi": "b.c"}},
		{"iscsi=b", kube.Classes{"iscsi": "b"}},
		{"a b", nil},
		{"nfs=a b", nil},
		{"iscsi=a iscsi/xfs=b iscsi/block=c", kube.Classes{"iscsi": "a", "iscsi/xfs": "b", "iscsi/block": "c"}},
		{"smb=a", nil},
		{"nfs/xfs=a", nil},
		{"nfs=", nil},
		{"A", nil},
		{"a_b", nil},
	} {
		got, err := kube.ParseClasses(strings.Fields(c.given))
		if (err == nil) != (c.want != nil) || err == nil && !cmp.Equal(got, c.want) {
			t.Errorf("%q: %v, %v", c.given, got, err)
		}
	}
}
