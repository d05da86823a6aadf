package record_test

import (
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The names and property values in this file are the output of versions 0.1.0 and 0.2.0. Pools hold
// them, so never change one. Add a case for a new optional field.

const (
	shareUUID  = "6cd3db4f92d145fcb8054c777854bf78"
	diskUUID   = "a11973a31e934238ad850945d0b6c2f7"
	secretUUID = "7631dae5087f42ed861b2bba21afe1e9"
)

var layout = record.Layout{Name: "tank", Parent: "tank/csi"}

// properties maps the names of ZFS properties to their values.
type properties map[string]string

func (p properties) on(name string) zfs.Dataset {
	local := map[string]zfs.Property{}
	for property, value := range p {
		local[property] = zfs.Property{Value: value, Source: "local"}
	}
	return zfs.NewDataset(name, local)
}

func (p properties) add(list ...zfs.Setting) properties {
	for _, s := range list {
		p[s.Name] = s.Value
	}
	return p
}

// must panics on an error, so that it can wrap a call with two results.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func same[T any](t *testing.T, what string, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("%s: (-want +got)\n%s", what, diff)
	}
}

// facts holds everything that the properties of a volume store.
type facts struct {
	Name, UUID   string
	Params       class.Params
	Capabilities []string
	Bytes        int64
	Owner        volume.Owner
	Source       record.Source
	Publications map[string]record.Publication
	Claims       record.Claims
	Content      *record.Content
	Key          *record.Key
	Trash        *record.TrashMark
}

func decode(t *testing.T, id volume.ID, d zfs.Dataset) (facts, *record.Volume) {
	t.Helper()
	r, marked := record.Read(id, d)
	if !marked {
		t.Fatal("the dataset is not a volume")
	}
	if r.Err != nil {
		t.Fatal(r.Err)
	}
	same(t, "protocol", r.Params.Protocol, record.ProtocolOf(d))
	f := facts{
		Name: must(strconv.Unquote(r.Name)), UUID: r.UUID, Params: r.Params, Capabilities: r.Request.Capabilities, Bytes: r.CreatedBytes,
		Owner: record.ReadOwner(d), Source: r.Source, Publications: r.Publications, Claims: record.ReadClaims(d), Trash: r.Trash,
	}
	if c, ok := record.StoredContent(d); ok {
		f.Content = &c
	}
	if record.HasKey(d) {
		f.Key = new(must(record.ReadKey(d)))
	}
	return f, r
}

func (f facts) encode() properties {
	p := properties{}.add(must(record.VolumeSettings(f.Name, f.UUID, f.Params, f.Capabilities, f.Bytes))...)
	p.add(must(f.Claims.AppendTo(record.OwnerSettings(f.Owner)))...)
	for node, publication := range f.Publications {
		p.add(must(publication.Setting(node)))
	}
	if f.Source != (record.Source{}) {
		p.add(must(f.Source.Setting()))
	}
	if f.Content != nil {
		p.add(must(f.Content.ChangedSettings(zfs.Dataset{}))...)
	}
	if f.Key != nil {
		p.add(must(f.Key.Settings())...)
	}
	if f.Trash != nil {
		p.add(must(f.Trash.Setting()))
	}
	return p
}

func nfsParams(change func(*class.Params)) class.Params {
	p := class.Params{Pool: "tank", Protocol: "nfs", Thin: true, Squash: "none", AnonUID: 65534, AnonGID: 65534, Root: zfs.Root{Mode: 0o755}}
	change(&p)
	return p
}

func encryptedParams(root zfs.Root) class.Params {
	return class.Params{
		Pool: "tank", Protocol: "iscsi", FSType: "ext4", Thin: true, ZFS: map[string]string{"volblocksize": "16384"}, Root: root,
		KeepDeleted: 7 * 24 * time.Hour, Encryption: class.Encryption{Encrypted: true, KMS: "a", Relock: true},
	}
}

const storedKey = `{"id":"cce1dabaf0e94354ac8207e38f3c1c15","current":{"kms":"a","keyID":"key-1",` +
	`"ciphertext":"AP9EQk9BU1FVUkIySFpIRFY1WUhBRlVEREhYUw==","annotations":{"fake.example.com":"AP8K"}}}`

var sharedKey = record.Key{ID: "cce1dabaf0e94354ac8207e38f3c1c15", Current: record.WrappedKey{
	KMS: "a", KeyID: "key-1", Ciphertext: []byte("\x00\xffDBOASQURB2HZHDV5YHAFUDDHXS"), Annotations: map[string][]byte{"fake.example.com": {0, 0xff, '\n'}},
}}

var goldenVolumes = map[string]struct {
	// tombstone is empty for a live volume.
	dataset, tombstone string
	native, stored     properties
	want               facts
}{
	"0.1.0 deleted NFS volume": {
		dataset: "tank/csi/share", tombstone: "tank/csi/.tombstones/share.6cd3db4f92d145fcb8054c777854bf78",
		stored: properties{
			"tarn:name": `"share"`, "tarn:uuid": shareUUID, "tarn:protocol": "nfs", "tarn:size": "1073741824",
			"tarn:request": `{"parameters":{"anongid":"65534","anonuid":"65534","gid":"0","mode":"755","mountOptions":"nfsvers=4.2,noatime","pool":"tank",` +
				`"protocol":"nfs","squash":"none","thin":"true","uid":"1000","zfs.compression":"zstd"},"capabilities":["mount/SINGLE_NODE_WRITER"]}`,
			"tarn:owner": `{"claim":"data","namespace":"shop","volume":"pvc-1"}`,
		},
		want: facts{
			Name: "share", UUID: shareUUID, Bytes: 1 << 30, Capabilities: []string{"mount/SINGLE_NODE_WRITER"},
			Params: nfsParams(func(p *class.Params) {
				p.MountOptions, p.Root.UID, p.ZFS = "nfsvers=4.2,noatime", 1000, map[string]string{"compression": "zstd"}
			}),
			Owner: volume.Owner{Claim: "data", Namespace: "shop", Volume: "pvc-1"},
		},
	},
	"0.1.0 published zvol": {
		dataset: "tank/csi/disk",
		stored: properties{
			"tarn:name": `"disk"`, "tarn:uuid": diskUUID, "tarn:protocol": "iscsi", "tarn:size": "1073741824",
			"tarn:request": `{"parameters":{"fsType":"ext4","pool":"tank","protocol":"iscsi","thin":"false","zfs.volblocksize":"16384"},` +
				`"capabilities":["block/MULTI_NODE_MULTI_WRITER","mount/SINGLE_NODE_WRITER/xfs"]}`,
			"tarn:node.worker-a": `{"node":"worker-a@192.0.2.21","mode":5,"type":2,"readonly":false}`,
			"tarn:node.worker-b": `{"node":"worker-b@192.0.2.22,2001:db8::22","mode":5,"type":2,"readonly":true}`,
		},
		want: facts{
			Name: "disk", UUID: diskUUID, Bytes: 1 << 30,
			Capabilities: []string{
				volume.Capability{Type: volume.Block, Mode: volume.MultiNodeMultiWriter}.String(),
				volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "xfs"}.String(),
			},
			Params: class.Params{Pool: "tank", Protocol: "iscsi", FSType: "ext4", ZFS: map[string]string{"volblocksize": "16384"}, Root: zfs.Root{Mode: 0o755}},
			Publications: map[string]record.Publication{
				"worker-a": {NodeID: "worker-a@192.0.2.21", Mode: volume.MultiNodeMultiWriter, Type: volume.Block},
				"worker-b": {NodeID: "worker-b@192.0.2.22,2001:db8::22", Mode: volume.MultiNodeMultiWriter, Type: volume.Block, ReadOnly: true},
			},
		},
	},
	"0.1.0 linked clone": {
		dataset: "tank/csi/clone",
		stored: properties{
			"tarn:name": `"clone"`, "tarn:uuid": "69687bc985e54e78a1de597ca188ceac", "tarn:protocol": "nfs", "tarn:size": "1073741824",
			"tarn:request": `{"parameters":{"anongid":"65534","anonuid":"65534","gid":"0","mode":"755","pool":"tank","protocol":"nfs",` +
				`"squash":"none","thin":"true","uid":"0"},"capabilities":["mount/SINGLE_NODE_WRITER"]}`,
			"tarn:source": `{"snapshot":"tank/share@nightly","origin":"6cd3db4f92d145fcb8054c777854bf78"}`,
		},
		want: facts{
			Name: "clone", UUID: "69687bc985e54e78a1de597ca188ceac", Bytes: 1 << 30, Capabilities: []string{"mount/SINGLE_NODE_WRITER"},
			Params: nfsParams(func(*class.Params) {}), Source: record.Source{Snapshot: "tank/share@nightly", Origin: shareUUID},
		},
	},
	"0.1.0 full copy with a mapped name": {
		dataset: "tank/csi/copy-of--share.e52f54dc37524bc08e35b723",
		stored: properties{
			"tarn:name": `"copy of \u003cshare\u003e"`, "tarn:uuid": "9fb34b36b7f341539e8cff0666153119", "tarn:protocol": "nfs", "tarn:size": "1073741824",
			"tarn:request": `{"parameters":{"anongid":"65534","anonuid":"65534","cloneMode":"full","gid":"0","mode":"755","pool":"tank","protocol":"nfs",` +
				`"squash":"none","thin":"true","uid":"0"},"capabilities":["mount/SINGLE_NODE_WRITER"]}`,
			"tarn:source": `{"volume":"tank/share","guid":"1152921504606846985"}`,
		},
		want: facts{
			Name: "copy of <share>", UUID: "9fb34b36b7f341539e8cff0666153119", Bytes: 1 << 30, Capabilities: []string{"mount/SINGLE_NODE_WRITER"},
			Params: nfsParams(func(p *class.Params) { p.Full = true }), Source: record.Source{Volume: "tank/share", GUID: "1152921504606846985"},
		},
	},
	"0.1.0 ephemeral volume": {
		dataset: "tank/csi/scratch",
		stored: properties{
			"tarn:name": `"scratch"`, "tarn:uuid": "3302bd46d4804c8d9ce5f1222278a1cf", "tarn:protocol": "nfs", "tarn:size": "1073741824",
			"tarn:request": `{"parameters":{"anongid":"65534","anonuid":"65534","csi.storage.k8s.io/ephemeral":"true","gid":"0","mode":"755","pool":"tank",` +
				`"protocol":"nfs","squash":"none","thin":"true","uid":"0"},"capabilities":["mount/SINGLE_NODE_WRITER"]}`,
			"tarn:owner": `{"pod":"web-0","namespace":"shop"}`,
		},
		want: facts{
			Name: "scratch", UUID: "3302bd46d4804c8d9ce5f1222278a1cf", Bytes: 1 << 30, Capabilities: []string{"mount/SINGLE_NODE_WRITER"},
			Params: nfsParams(func(p *class.Params) { p.Ephemeral = true }), Owner: volume.Owner{Pod: "web-0", Namespace: "shop"},
		},
	},
	"0.2.0 encrypted zvol": {
		dataset: "tank/csi/secret",
		stored: properties{
			"tarn:name": `"secret"`, "tarn:uuid": secretUUID, "tarn:protocol": "iscsi", "tarn:size": "1000013824",
			"tarn:request": `{"parameters":{"encryption":"on","fsType":"ext4","gid":"0","keepDeleted":"168h0m0s","kms":"a","mode":"770","pool":"tank","protocol":"iscsi",` +
				`"relock":"onUnpublish","thin":"true","uid":"1000","zfs.volblocksize":"16384"},"capabilities":["mount/SINGLE_NODE_WRITER/ext4"]}`,
			"tarn:claimed":       `{"1000013824":1000000000}`,
			"tarn:content":       `{"blankBytes":28672,"formatter":"worker-a"}`,
			"tarn:key":           storedKey,
			"tarn:node.worker-a": `{"node":"worker-a@192.0.2.21","mode":1,"type":1,"readonly":false}`,
		},
		want: facts{
			Name: "secret", UUID: secretUUID, Bytes: 1000013824, Capabilities: []string{"mount/SINGLE_NODE_WRITER/ext4"},
			Params: encryptedParams(zfs.Root{UID: 1000, Mode: 0o770}), Key: &sharedKey,
			Claims: record.Claims{"1000013824": 1e9}, Content: &record.Content{BlankBytes: 28672, Formatter: "worker-a"},
			Publications: map[string]record.Publication{"worker-a": {NodeID: "worker-a@192.0.2.21", Mode: volume.SingleNodeWriter, Type: volume.Mount}},
		},
	},
	"0.2.0 encrypted clone in the trash": {
		dataset: "tank/csi/clone", tombstone: "tank/csi/.tombstone.clone.d2b0e21c10c34c51978ca9ac438d2f87",
		native: properties{"encryptionroot": "tank/csi/secret"},
		stored: properties{
			"tarn:name": `"clone"`, "tarn:uuid": "d2b0e21c10c34c51978ca9ac438d2f87", "tarn:protocol": "iscsi", "tarn:size": "1000013824",
			"tarn:request": `{"parameters":{"encryption":"on","fsType":"ext4","keepDeleted":"168h0m0s","kms":"a","pool":"tank","protocol":"iscsi",` +
				`"relock":"onUnpublish","thin":"true","zfs.volblocksize":"16384"},"capabilities":["mount/SINGLE_NODE_WRITER/ext4"]}`,
			"tarn:source":  `{"volume":"tank/secret","origin":"7631dae5087f42ed861b2bba21afe1e9"}`,
			"tarn:claimed": `{"1000013824":1000013824}`,
			"tarn:key":     storedKey,
			"tarn:deleted": `{"at":"2026-12-26T16:44:40.305982448Z","until":"2027-01-02T16:44:40.305982448Z"}`,
		},
		want: facts{
			Name: "clone", UUID: "d2b0e21c10c34c51978ca9ac438d2f87", Bytes: 1000013824, Capabilities: []string{"mount/SINGLE_NODE_WRITER/ext4"},
			Params: encryptedParams(zfs.Root{Mode: 0o755}), Key: &sharedKey,
			Claims: record.Claims{"1000013824": 1000013824}, Source: record.Source{Volume: "tank/secret", Origin: secretUUID},
			Trash: &record.TrashMark{
				At: time.Date(2026, 12, 26, 16, 44, 40, 305982448, time.UTC), Until: time.Date(2027, 1, 2, 16, 44, 40, 305982448, time.UTC),
			},
		},
	},
}

func TestFormat1Volumes(t *testing.T) {
	for name, c := range goldenVolumes {
		t.Run(name, func(t *testing.T) {
			same(t, "encoded", c.stored, c.want.encode())

			id := volume.ID{Pool: "tank", Component: volume.NameComponent(c.want.Name)}
			all := maps.Clone(c.stored)
			maps.Copy(all, c.native)
			got, r := decode(t, id, all.on(c.dataset))
			same(t, "decoded", c.want, got)

			names := []string{c.dataset}
			same(t, "dataset", c.dataset, layout.Dataset(id.Component))
			if c.tombstone != "" {
				names = append(names, c.tombstone)
				same(t, "tombstone", c.tombstone, layout.Tombstone(r))
			}
			for _, name := range names {
				if got, ok := layout.VolumeOf(name); !ok || got != id {
					t.Errorf("%s belongs to %v (%t), want %v", name, got, ok, id)
				}
			}
		})
	}
}

func TestFormat1Snapshots(t *testing.T) {
	second := time.Date(2026, 12, 26, 16, 44, 19, 0, time.UTC)
	for name, c := range map[string]struct {
		dataset string
		stored  properties
		// A snapshot has a name and a volume, and a member of a group has group and claims.
		name   string
		of     *record.Volume
		group  *record.Group
		claims record.Claims
		want   volume.Snapshot
	}{
		"0.1.0 snapshot of a deleted volume": {
			dataset: "tank/csi/.tombstones/share.6cd3db4f92d145fcb8054c777854bf78@nightly",
			stored:  properties{"tarn:name": `"nightly"`, "tarn:size": "1073741824", "tarn:created": "2026-12-26T16:44:19.747849Z"},
			name:    "nightly", of: &record.Volume{SizeBytes: 1 << 30},
			want: volume.Snapshot{ID: "tank/share@nightly", VolumeID: "tank/share", SizeBytes: 1 << 30, Created: second.Add(747849000)},
		},
		"0.1.0 group": {
			dataset: "tank/csi/disk@group-both.b517f42458e7ef8e170bf565",
			stored: properties{
				"tarn:name": `"both"`, "tarn:created": "2026-12-26T16:44:19.764002376Z",
				"tarn:group": `{"name":"both","members":{"disk":{"uuid":"a11973a31e934238ad850945d0b6c2f7","bytes":1073741824},` +
					`"share":{"uuid":"6cd3db4f92d145fcb8054c777854bf78","bytes":1073741824}}}`,
			},
			group: &record.Group{Name: "both", Members: map[string]record.GroupMember{"disk": {UUID: diskUUID, Bytes: 1 << 30}, "share": {UUID: shareUUID, Bytes: 1 << 30}}},
			want: volume.Snapshot{
				ID: "tank/disk@group-both.b517f42458e7ef8e170bf565", VolumeID: "tank/disk", GroupID: "tank/group/both", SizeBytes: 1 << 30, Created: second.Add(764002376),
			},
		},
		"0.2.0 snapshot with a claimed size": {
			dataset: "tank/csi/secret@nightly",
			stored: properties{
				"tarn:name": `"nightly"`, "tarn:size": "1000013824", "tarn:created": "2026-12-26T16:44:40.294837918Z", "tarn:claimed": `{"1000013824":1000000000}`,
			},
			name: "nightly", of: &record.Volume{SizeBytes: 1000013824, Dataset: properties{"tarn:claimed": `{"1000013824":1000000000}`}.on("tank/csi/secret")},
			want: volume.Snapshot{ID: "tank/secret@nightly", VolumeID: "tank/secret", SizeBytes: 1e9, Created: second.Add(21*time.Second + 294837918)},
		},
		"0.2.0 group with a claimed size": {
			dataset: "tank/csi/secret@group-one.ae4e92c3a42faf3b2f09e0a1",
			stored: properties{
				"tarn:name": `"one"`, "tarn:created": "2026-12-26T16:44:40.297870835Z", "tarn:claimed": `{"secret":1000000000}`,
				"tarn:group": `{"name":"one","members":{"secret":{"uuid":"7631dae5087f42ed861b2bba21afe1e9","bytes":1000013824}}}`,
			},
			group:  &record.Group{Name: "one", Members: map[string]record.GroupMember{"secret": {UUID: secretUUID, Bytes: 1000013824}}},
			claims: record.Claims{"secret": 1e9},
			want: volume.Snapshot{
				ID: "tank/secret@group-one.ae4e92c3a42faf3b2f09e0a1", VolumeID: "tank/secret", GroupID: "tank/group/one", SizeBytes: 1e9,
				Created: second.Add(21*time.Second + 297870835),
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			id, _ := layout.SnapshotID(zfs.Dataset{Name: c.dataset})
			n, marked := record.ReadSnapshot(id, c.stored.on(c.dataset))
			if !marked {
				t.Fatal("the snapshot counts as foreign")
			}
			if n.Err != nil {
				t.Fatal(n.Err)
			}
			same(t, "decoded", c.want, n.Describe())
			same(t, "decoded group", c.group, n.Group)
			if c.group == nil {
				same(t, "encoded", c.stored, properties{}.add(must(record.SnapshotSettings(c.name, c.of, c.want.Created))...))
				return
			}
			same(t, "encoded", c.stored, properties{}.add(must(c.group.Settings(c.want.Created, c.claims))...))
			same(t, "ID of the member", c.want.ID, record.GroupSnapshotID(n.GroupID(), id.Volume.Component).String())
		})
	}
}

func TestFormat1Keys(t *testing.T) {
	long := base64.StdEncoding.EncodeToString([]byte(`{"id":"k1","current":{"kms":"a","keyID":"v1","ciphertext":"` + strings.Repeat("A", 8400) + `"}}`))
	for name, c := range map[string]struct {
		stored properties
		want   record.Key
	}{
		"during a rekey": {
			properties{"tarn:key": `{"id":"k1","current":{"kms":"a","keyID":"v1","ciphertext":"b2xk"},` +
				`"pending":{"kms":"b","keyID":"v2","ciphertext":"bmV3","annotations":{"kms.example/region":"bm9ydGg="}}}`},
			record.Key{
				ID: "k1", Current: record.WrappedKey{KMS: "a", KeyID: "v1", Ciphertext: []byte("old")},
				Pending: &record.WrappedKey{KMS: "b", KeyID: "v2", Ciphertext: []byte("new"), Annotations: map[string][]byte{"kms.example/region": []byte("north")}},
			},
		},
		"in parts": {
			properties{
				"tarn:key":                    `{"parts":2,"sha256":"689b73eb0dc7ec84c1a14e051481635780a7e726199d369c33d88a7a3e713194"}`,
				"tarn:key.689b73eb0dc7ec84.0": long[:8191],
				"tarn:key.689b73eb0dc7ec84.1": long[8191:],
			},
			record.Key{ID: "k1", Current: record.WrappedKey{KMS: "a", KeyID: "v1", Ciphertext: make([]byte, 6300)}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			same(t, "encoded", c.stored, properties{}.add(must(c.want.Settings())...))
			got, err := record.ReadKey(c.stored.on("tank/csi/secret"))
			if err != nil {
				t.Fatal(err)
			}
			same(t, "decoded", c.want, got)
		})
	}
}

func TestFormat1Content(t *testing.T) {
	for value, want := range map[string]record.Content{
		`{}`: {},
		`{"blankBytes":28672,"written":true,"formatter":"worker-a"}`: {BlankBytes: 28672, Written: true, Formatter: "worker-a"},
		`{"blankBytes":28672,"formatter":"worker-a","zeroed":true}`:  {BlankBytes: 28672, Formatter: "worker-a", Zeroed: true},
	} {
		stored := properties{"tarn:content": value}
		same(t, "encoded", stored, properties{}.add(must(want.ChangedSettings(zfs.Dataset{}))...))
		if got, ok := record.StoredContent(stored.on("tank/csi/disk")); !ok || got != want {
			t.Errorf("%s is decoded as %+v (%t), want %+v", value, got, ok, want)
		}
	}
	same(t, "a new zvol", properties{"tarn:content": `{}`}, properties{}.add(record.NewContent))
}

func TestFormat1Parent(t *testing.T) {
	stored := properties{"tarn:driver": "csi.tarn.example", "tarn:masterkey": "d82753eb989412f1"}
	same(t, "encoded", stored, properties{}.add(record.DriverSetting("csi.tarn.example"), record.FingerprintSetting("d82753eb989412f1")))
	same(t, "driver", "csi.tarn.example", record.ReadDriverMark(stored.on("tank/csi")).Driver)
	fingerprint, _ := record.ReadFingerprint(stored.on("tank/csi"))
	same(t, "fingerprint", "d82753eb989412f1", fingerprint)
}

func TestFormat1HiddenNames(t *testing.T) {
	id := volume.ID{Pool: "tank", Component: "copy"}
	same(t, "unfinished copy", "tank/csi/.incoming/copy", layout.Incoming(id))
	want := []string{".clone." + shareUUID, ".deleted." + shareUUID, ".copy.3a8870025076d9f22cc64f7d42812a6d"}
	same(t, "snapshots", want, []string{record.ClonePrefix + shareUUID, record.DeletedPrefix + shareUUID, record.CopyName(id)})
	same(t, "not recognized", nil, slices.DeleteFunc(want, record.IsHiddenName))
}
