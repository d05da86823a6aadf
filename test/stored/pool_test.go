package stored

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/controller"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// startHost boots a controller on a fake pool that has the stored properties.
func (f fixture) startHost() *rig.Env {
	e := rig.New(f.T, func(c *controller.Config) {
		c.Driver, c.MasterKey, c.Secrets = driver, must(chap.ReadKey(f.private("state/master.key"))), chap.Store{Dir: f.path("state/chap")}
	})
	e.Naming = must(volume.NewIQNScheme("iqn.2026-01."+driver, "tarn"))
	vault := e.Config.Pools[0]
	vault.Name, vault.Parent, vault.CHAP = "vault", "tank/vault", volume.CHAPSecrets
	e.Config.Pools, e.Config.BackupTargets = append(e.Config.Pools, vault), []string{"offsite"}
	if f.isSince("0.2.0") {
		e.Config.KMS = kms.Clients{f.startKMS()}
	}
	all := f.datasets()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		d := zfs.NewDataset(name, all[name])
		spec := zfs.Spec{Name: name, VolumeBytes: d.Bytes("volsize"), Thin: true}
		if record.HasKey(d) {
			spec.Key = f.unwrap(e.Config.KMS[0], d)
		}
		if strings.Contains(name, "@") {
			rig.Must(f, e.Pool.TakeSnapshot(name))
		} else if !slices.Contains(e.Pool.Names(), name) {
			rig.Must(f, e.ZFS().Create(f.Context(), spec))
		}
		for property, p := range all[name] {
			if property == "refquota" || property == "sync" || strings.HasPrefix(property, "tarn:") {
				rig.Must(f, e.Pool.Put(name, property, p.Value))
			}
		}
	}
	e.PowerCycle()
	return e
}

func (f fixture) load(e *rig.Env, id string) *record.Volume {
	_, v, err := e.Pools().Load(f.Context(), must(e.Pools().ParseVolumeID(id)), pool.AnyState)
	rig.Must(f, err)
	rig.Must(f, v.Err)
	return v
}

func request(claim, pool, protocol string, c volume.Capability) provision.CreateRequest {
	return provision.CreateRequest{
		Name: "pvc-" + claim, Size: volume.Range{RequiredBytes: sizeBytes}, Capabilities: []volume.Capability{c},
		Parameters: map[string]string{"pool": pool, "protocol": protocol},
	}
}

var (
	asFiles = rig.Mounted(volume.SingleNodeWriter)
	asExt4  = volume.Capability{Type: volume.Mount, Mode: volume.SingleNodeWriter, FSType: "ext4"}
	asBlock = rig.AsBlock(volume.SingleNodeWriter)
)

func TestVolumesAreExportedUnderTheirNames(t *testing.T) {
	since(t, "0.1.0", func(f fixture) {
		e := f.startHost()
		for _, id := range []string{files, disk, block} {
			v := must(e.Get(f.Context(), id))
			f.same(id, []any{v.CapacityBytes, v.Nodes}, []any{int64(sizeBytes), []string{nodeID}})
			f.same("owner", record.ReadOwner(f.load(e, id).Dataset).String(), "shop/"+strings.TrimPrefix(path.Base(id), "pvc-"))
			if id == files || f.isSince("0.4.0") {
				e.WantHealth(id)
			} else {
				e.WantHealth(id, "D WritesAtRisk") // these versions did not set sync=always
			}
		}
		for _, id := range []string{disk, block} {
			if acl := "target/iscsi/" + names + f.uuid(id) + "/tpgt_1/acls/" + names + "node:worker-1/"; !slices.Contains(e.Targets(), acl) {
				f.Errorf("the host lacks %s", acl)
			}
		}
		s := must(e.GetSnapshot(f.Context(), files+"@nightly"))
		f.same("snapshot", []any{s.VolumeID, s.SizeBytes, s.Created.Year()}, []any{files, int64(sizeBytes), 2027})
	})
}

func TestARepeatedCreationFindsItsVolume(t *testing.T) {
	since(t, "0.1.0", func(f fixture) {
		e := f.startHost()
		clone := request("clone", "tank", volume.NFS, asFiles)
		clone.Source = rig.OfSnapshot(files + "@nightly")
		for id, r := range map[string]provision.CreateRequest{
			disk: request("disk", "tank", volume.ISCSI, asExt4), block: request("block", "vault", volume.ISCSI, asBlock), "tank/pvc-clone": clone,
		} {
			f.same("volume", e.MustCreate(r).ID, id)
			f.same("UUID", f.load(e, id).UUID, f.uuid(id))
		}
	})
}

func TestEncryptedAndDeletedVolumesOpen(t *testing.T) {
	since(t, "0.2.0", func(f fixture) {
		e := f.startHost()
		e.WantKeyLoaded("pvc-secret", true)
		for name, properties := range f.datasets() {
			if strings.Contains(name, "/.tombstones/pvc-deleted.") {
				mark := record.ReadTrashMark(zfs.NewDataset(name, properties))
				f.same("time in the trash", mark.Until.Sub(mark.At), 7*24*time.Hour)
				return
			}
		}
		f.Error("the trash is empty")
	})
}

func TestPoliciesAndRestoresAreKnown(t *testing.T) {
	since(t, "0.4.0", func(f fixture) {
		e := f.startHost()
		v := f.load(e, files)
		f.same("policy", []any{v.PolicyErr, v.Policy.Backup, v.Policy.Rebind, v.LastBackup().Year()}, []any{nil, "offsite", true, 2027})
		f.same("choice", []any{v.Assignment().Cluster, v.Choice().Cluster, v.Choice().IsInformed}, []any{"cluster-1", "cluster-1", true})
		restored := f.load(e, must(e.Pools().FindVolume(f.Context(), "shop/restored")))
		f.same("predecessors", record.ReadRestored(restored.Dataset).Predecessors, []string{f.uuid(files)})
	})
}
