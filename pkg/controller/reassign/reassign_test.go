package reassign_test

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/provision"
	"github.com/tarn-csi/tarn/pkg/controller/publish"
	"github.com/tarn-csi/tarn/pkg/controller/reassign"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakezfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func TestDatasetStaysAndIdentityChanges(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		pattern := regexp.MustCompile(`fsid=[^,)]+|(vpd_unit_serial|auth/password) = .+|main:[0-9a-f]{32}`)
		identity := func(name string) (parts []string) {
			h.use(name, func() { parts = pattern.FindAllString(strings.Join(append(h.Exports(), h.Targets()...), "\n"), -1) })
			return slices.Compact(slices.Sorted(slices.Values(parts)))
		}
		h.begin()
		guid, uuid, seen := h.Property(dataset("pvc-1"), "guid"), h.candidate().UUID, identity("pvc-1")
		wantNew := func(name, from string) {
			h.rebind(name, from)
			parts := identity(name)
			if len(parts) != map[string]int{nfs: 1, iscsi: 3}[h.protocol] || slices.ContainsFunc(parts, func(p string) bool { return slices.Contains(seen, p) }) {
				t.Errorf("%s has %q after %q", name, parts, seen)
			}
			seen = append(seen, parts...)
		}
		wantNew("pvc-2", fromPool)
		h.DeleteAll("pvc-2")
		wantNew("pvc-3", fromTrash)
		stored := func() string {
			return fmt.Sprint(h.OwnProperties("pvc-3", volume.PropGeneration, volume.PropFilesystemID))
		}
		last := stored()
		h.restart()
		h.rebind("pvc-3", fromTrash)
		wantEqual(t, "the identity after a retry", stored(), last)
		h.DeleteAll("pvc-1", "pvc-2")
		wantEqual(t, "the GUID", h.Property(dataset("pvc-3"), "guid"), guid)
		wantEqual(t, "the UUID", h.candidate().UUID, uuid)
		h.WantDatasets("pvc-3")
		h.WantOrphans()
	})
}

func TestOnlyTheSameClaimGetsTheVolume(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	for i, name := range [][2]string{{"a-b", "c"}, {"a", "b-c"}, {"a", "c"}, {"a", "c-0"}, {"a", strings.Repeat("c", 253)}} {
		h.class = []string{"csi.storage.k8s.io/pvc/namespace", name[0], claimKey, name[1]}
		h.cluster.Bind(h.request(fmt.Sprint("pvc-", i)), "")
	}
	h.cluster.Bind(h.request("pvc-5"), fromPool)
	h.WantDatasets("pvc-0", "pvc-1", "pvc-2", "pvc-3", "pvc-5")
}

func TestMisfitChangesNothing(t *testing.T) {
	h := newHost(rig.New(t, rig.WithKMS(t)), iscsi)
	h.begin()
	h.cluster.Bind(h.request("pvc-0", claimKey, "secret", "encryption", "on"), "")
	h.DeleteAll("pvc-0", "pvc-1")
	block := h.request("pvc-2")
	block.Capabilities = []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)}
	for cause, r := range map[string]provision.CreateRequest{
		"uses iscsi instead of nfs":      h.request("pvc-2", "protocol", nfs),
		"has ext4 instead of xfs":        h.request("pvc-2", "fsType", "xfs"),
		"has ext4 instead of raw blocks": block,
		"is not encrypted":               h.request("pvc-2", "encryption", "on"),
		"is encrypted":                   h.request("pvc-2", claimKey, "secret", "encryption", "off"),
		"exceeds the limit":              rig.Sized(h.request("pvc-2"), 100*rig.MiB, 200*rig.MiB),
		"the name of a backup target":    h.request("pvc-2", "backup", "ofsite"),
		"separate options with commas":   h.request("pvc-2", "mountOptions", "noatime;nodev"),
	} {
		h.cluster.WantPending(r, cause)
		h.WantTrash("pvc-0", "pvc-1")
	}
	h.rebind("pvc-2", fromTrash)
}

func TestVolumeGrowsButNeverShrinks(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.begin()
		_, _, err := h.Expand(t.Context(), rig.Larger("tank/pvc-1", 2*rig.GiB, 0))
		rig.Must(t, err)
		wantEqual(t, "the size", h.cluster.Bind(h.request("pvc-2"), fromPool).CapacityBytes, 2*rig.GiB)
		h.limit(4 * rig.GiB)
		h.cluster.WantPending(rig.Sized(h.request("pvc-3"), 30*rig.GiB, 0), "request a smaller size")
		wantEqual(t, "the size", h.cluster.Bind(rig.Sized(h.request("pvc-4"), 3*rig.GiB, 0), fromPool).CapacityBytes, 3*rig.GiB)
		h.rebind("pvc-5", fromPool)
		wantEqual(t, "the stored size", h.candidate().SizeBytes, 3*rig.GiB)
	}, "thin", "false", "encryption", "on", "relock", "true")
}

func TestNewClassSetsOnlyWhatHasNotShapedTheDataset(t *testing.T) {
	e := rig.New(t, rig.SecondPool)
	rig.Must(t, e.Pool.Make("tank/other"))
	h := newHost(e, nfs)
	h.restart()
	h.begin("pool", "tank", "snapshots", "daily=7")
	r := h.request("pvc-2", "pool", "other", "thin", "false", "mountOptions", "nconnect=4")
	r.Capabilities, r.Mutable = []volume.Capability{rig.Mounted(volume.MultiNodeMultiWriter)}, map[string]string{"zfs.compression": "zstd"}
	v := h.cluster.Bind(r, fromPool)
	for _, node := range []string{rig.NodeA, rig.NodeB} {
		h.MustPublish(publish.Request{VolumeID: v.ID, NodeID: node, Capability: r.Capabilities[0]})
	}
	_, got, err := h.Pools().Load(t.Context(), h.candidate().ID(), pool.AnyState)
	rig.Must(t, err)
	wantEqual(t, "the volume", fmt.Sprintln(v.ID, got.Params.Thin, got.Params.MountOptions, got.Policy.Snapshots, h.Property(got.Dataset.Name, "compression")), "tank/pvc-2 true nconnect=4 daily=7 zstd\n")
}

func TestUnfinishedRollbackIsFinished(t *testing.T) {
	h := newHost(rig.New(t), iscsi)
	h.begin()
	rig.Must(t, h.Pool.Put(dataset("pvc-1"), volume.PropRollback, fmt.Sprintf(`{"sizeBytes":%d}`, int64(2*rig.GiB))))
	h.DeleteAll("pvc-1")
	wantEqual(t, "the reported size", h.cluster.Bind(h.request("pvc-2"), fromTrash).CapacityBytes, 2*rig.GiB)
	h.publish("pvc-2")
	wantEqual(t, "the size of the disk", h.Pool.VolumeBytes(dataset("pvc-2")), 2*rig.GiB)
}

func TestLinkedClonesKeepTheirKey(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.begin()
		h.cluster.Bind(rig.From(h.request("pvc-c1", claimKey, "clone"), rig.OfVolume("tank/pvc-1")), "")
		h.DeleteAll("pvc-1", "pvc-c1")
		h.restart()
		wantEqual(t, "the source", h.cluster.Bind(h.request("pvc-c2", claimKey, "clone"), fromTrash).Source, volume.Source{})
		h.WantTrash("pvc-1")
		h.rebind("pvc-2", fromTrash)
		h.rebind("pvc-c3", fromPool, claimKey, "clone")
		h.WantKeyLoaded("pvc-2", false)
		h.WantKeysVerified()
		h.DeleteAll("pvc-2", "pvc-c3")
		for _, name := range []string{"pvc-2", "pvc-c3"} {
			rig.Must(t, h.Trash().Discard(t.Context(), h.Trashed(name)))
		}
		h.WantEmpty()
	}, "encryption", "on", "relock", "true")
}

func TestOnlyARecoveryEndsPublications(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.begin()
		h.publish("pvc-1")
		h.cluster.WantPending(h.request("pvc-2"), "tarn unpublish tank/pvc-1 worker-a")
		h.cluster.Name = "second"
		h.cluster.WantPending(h.request("pvc-2"), "tarn recover")
		id, err := h.Registry().Recover(t.Context(), h.candidate(), "second")
		rig.Must(t, err)
		h.WantOpened()
		h.WantKeyLoaded(path.Base(id), false)
		h.DeleteAll("pvc-1")
		h.rebind("pvc-2", fromPool)
	}, "encryption", "on", "relock", "true")
}

func TestStaleOrderIsRefused(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	h.DeleteAll("pvc-1")
	seen := h.candidate()
	_, err := h.Registry().Recover(t.Context(), seen, "second")
	rig.Must(t, err)
	for _, take := range []*reassign.Candidate{&seen, nil} {
		_, err = h.Registry().Create(t.Context(), h.request("pvc-2"), reassign.Order{Cluster: "first", IsChecked: true, Take: take})
		rig.WantKind(t, err, fault.Aborted, "have just changed")
	}
	_, err = h.Registry().Create(t.Context(), h.request("pvc-2"), reassign.Order{})
	rig.WantKind(t, err, fault.Precondition, "Kubernetes API")
	h.WantTrash("pvc-1")
}

func TestPoolMovesDuringAReassignment(t *testing.T) {
	m := rig.NewMovableHost(t)
	h := newHost(m.Env, iscsi)
	h.begin()
	h.MustSnapshot("s", "tank/pvc-1")
	h.refuse("rename")
	h.cluster.WantPending(h.request("pvc-2"), "cannot rename")
	rig.Must(t, m.DrainPool(false))
	h.cluster.WantPending(h.request("pvc-2"), "may have earlier data")
	m.CurrentImport.Store("second")
	h.refuse("")
	h.rebind("pvc-2", fromPool)
	h.WantSnapshots("tank/pvc-1@s")
}

func TestStandbyGivesNoVolume(t *testing.T) {
	h := newHost(rig.NewMovableHost(t).Env, nfs)
	h.begin()
	c := h.candidate()
	h.Pools().Find("tank").SetRole(record.Role{IsStandby: true, Revision: 1})
	h.cluster.WantPending(h.request("pvc-2"), "standby")
	_, err := h.Registry().Create(t.Context(), h.request("pvc-2"), reassign.Order{IsChecked: true, Take: &c})
	rig.WantKind(t, err, fault.Unavailable, "standby")
	_, err = h.Registry().Recover(t.Context(), c, "second")
	rig.WantKind(t, err, fault.Unavailable, "standby")
	h.WantDatasets("disk", "pvc-1", "share")
}

func TestMissingParentIsSilence(t *testing.T) {
	h := newHost(rig.New(t, rig.SecondPool), nfs, "pool", "tank")
	h.cluster.WantPending(h.request("pvc-1"), "pool other")
	rig.Must(t, h.Pool.Make("tank/other"))
	h.restart()
	rig.Must(t, h.Pool.Rename(t.Context(), "tank/other", "tank/elsewhere"))
	h.cluster.WantPending(h.request("pvc-1"), "pool other")
	h.WantDatasets()
}

func TestVolumeThatTheIndexLacksIsFound(t *testing.T) {
	h := newHost(rig.New(t), nfs)
	h.begin()
	rig.Must(t, h.Pool.Rename(t.Context(), dataset("pvc-1"), "tank/away"))
	h.restart()
	rig.Must(t, h.Pool.Rename(t.Context(), "tank/away", dataset("pvc-1")))
	h.rebind("pvc-2", fromPool)
}

func TestDamagedVolumeKeepsItsClaimWaiting(t *testing.T) {
	for property, remedy := range map[string]string{
		volume.PropUUID: "zfs set", volume.PropRequest: "zfs set", volume.PropSize: "zfs set", volume.PropPolicy: "tarn protect", volume.PropCluster: "tarn recover",
	} {
		h := newHost(rig.New(t), nfs)
		h.begin()
		rig.Must(t, h.Pool.Put(dataset("pvc-1"), property, "x"))
		h.cluster.WantPending(h.request("pvc-2"), remedy)
		h.WantDatasets("pvc-1")
		h.cluster.Annotation = volume.RebindEmpty
		h.cluster.Bind(h.request("pvc-2"), "an empty volume")
	}
}

func TestRebindListsAndCopiesNothing(t *testing.T) {
	eachProtocol(t, func(t *testing.T, h *host) {
		h.begin()
		h.DeleteAll("pvc-1")
		h.Pool.Observe(func(c fakezfs.Call) {
			if !slices.Contains([]string{"get", "set", "inherit", "rename", "mountedat", "freeing", "snapshot"}, c.Verb) {
				t.Errorf("a rebind calls %s for %s", c.Verb, c.Name)
			}
		})
		defer h.Pool.Observe(nil)
		h.cluster.Bind(h.request("pvc-2"), fromTrash)
		h.cluster.Bind(h.request("pvc-3"), fromPool)
	}, "encryption", "on", "relock", "true")
}
