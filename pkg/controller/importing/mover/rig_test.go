package mover_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/controller/importing/mover"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
	"github.com/tarn-csi/tarn/pkg/datapath/export/lio"
	"github.com/tarn-csi/tarn/pkg/datapath/export/oldtarget"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

const (
	oldName    = "pvc-00000000-0000-0000-0000-000000000001"
	newName    = "tarn-00000000-0000-0000-0000-000000000001"
	oldParent  = "tank/k8s"
	oldDataset = oldParent + "/" + oldName
	newDataset = rig.Parent + "/" + newName
	volumeID   = "tank/" + newName
	oldTarget  = "iqn.2003-01.org.example:pvc"
	oldGroup   = "target/iscsi/" + oldTarget + "/tpgt_1"
	oldNode    = "iqn.2003-01.org.example:node"
	claimBytes = 64 << 20
)

// host is a storage host on which another driver serves one claim.
type host struct {
	*rig.Env
	protocol string
	request  importing.Request
	// These fields take effect at the next step.
	parents, names, users, deviceUsers []string
	resolved                           map[string]string
	nfs                                nfsServer
	configfs                           configfs.FS
}

// newHost returns a host whose claim holds the data "old".
func newHost(t *testing.T, protocol string, own ...string) *host {
	h := &host{Env: rig.New(t), protocol: protocol, parents: []string{oldParent}, names: []string{"nas", ""}}
	h.configfs = h.Writes
	h.request = importing.Request{
		Source: importing.Source{Name: oldName, Server: rig.Address, IsDisk: protocol == volume.ISCSI},
		Claim:  volume.Owner{Namespace: "shop", Claim: "data"}, Cluster: "production", SizeBytes: claimBytes,
		Modes: []volume.AccessMode{volume.SingleNodeWriter}, Parameters: map[string]string{"protocol": protocol},
	}
	h.must(h.Pool.Make(oldParent))
	if protocol == volume.ISCSI {
		h.makeZvol(oldDataset)
		h.Disk(zvoldev.Link(oldDataset)).Format("ext4")
		h.makeTarget(oldDataset)
	} else {
		h.must(h.Pool.Make(oldDataset))
		h.set(oldDataset, "sharenfs=on", fmt.Sprint("quota=", claimBytes))
		h.request.Source.Share = h.Dir(oldDataset)
	}
	h.set(oldDataset, own...)
	h.write(oldDataset, "old")
	return h
}

func eachProtocol(t *testing.T, test func(t *testing.T, protocol string)) {
	for _, protocol := range []string{volume.NFS, volume.ISCSI} {
		t.Run(protocol, func(t *testing.T) { test(t, protocol) })
	}
}

func (h *host) must(errs ...error) {
	h.T.Helper()
	rig.Must(h.T, errors.Join(errs...))
}

// set takes properties as NAME=VALUE.
func (h *host) set(dataset string, properties ...string) {
	h.T.Helper()
	for _, p := range properties {
		name, value, _ := strings.Cut(p, "=")
		h.must(h.Pool.Put(dataset, name, value))
	}
}

func (h *host) get(dataset string) zfs.Dataset {
	h.T.Helper()
	d, err := h.Pool.Get(h.T.Context(), dataset)
	h.must(err)
	return d
}

func (h *host) exists(name string) bool { return slices.Contains(h.Pool.Names(), name) }

func (h *host) makeZvol(name string) {
	h.must(h.ZFS().Create(h.T.Context(), zfs.Spec{Name: name, VolumeBytes: claimBytes, Thin: true}))
}

func (h *host) kernel() oldtarget.Kernel {
	return oldtarget.Kernel{Tree: configfs.NewTree(h.T.Context(), h.Configfs, storage.Quiet())}
}

// makeTarget does what democratic-csi does with targetcli.
func (h *host) makeTarget(dataset string) {
	h.Configfs.LoadModules()
	k := h.kernel()
	for _, dir := range []string{"target/iscsi", path.Dir(oldGroup), oldGroup, oldGroup + "/np/" + rig.Address + ":3261", oldGroup + "/acls/" + oldNode} {
		h.must(k.MkdirShared(dir))
	}
	h.must(k.Write(oldGroup+"/attrib/authentication", "0"), k.Write(oldGroup+"/enable", "1"))
	h.serve(dataset)
	h.request.Source.Share = oldTarget
	h.must(os.WriteFile(h.bootFile(), h.dumpTargets(), 0o600))
}

func (h *host) serve(dataset string) {
	h.must(h.kernel().Attach(oldtarget.Disk{
		Backstore: "target/core/iblock_0/pvc", LUN: oldGroup + "/lun/lun_0", Serial: "old",
		Mappings: map[string]string{oldGroup + "/acls/" + oldNode + "/lun_0": "0"},
	}, zvoldev.Link(dataset), zvoldev.Link(dataset)))
}

// emptyTarget takes the claim's zvol out of its target.
func (h *host) emptyTarget() {
	disk, err := h.kernel().Find(zvoldev.Link(oldDataset))
	h.must(err)
	h.must(h.kernel().Detach(*disk, zvoldev.Link(oldDataset)))
}

func (h *host) write(dataset, data string) {
	h.must(h.Pool.Write(dataset, rig.MiB))
	if h.protocol == volume.ISCSI {
		h.Disk(zvoldev.Link(dataset)).Write([]byte(data))
		return
	}
	h.must(os.WriteFile(filepath.Join(h.Pool.Content(dataset), "data"), []byte(data), 0o600))
}

func (h *host) read(dataset string) string {
	if h.protocol == volume.ISCSI {
		return string(h.Disk(zvoldev.Link(dataset)).Data())
	}
	data, err := os.ReadFile(filepath.Join(h.Pool.Content(dataset), "data"))
	h.must(err)
	return string(data)
}

// nfsServer implements mover.NFS. Its error is the result of CheckIdle.
type nfsServer struct{ inUse error }

func (n nfsServer) CheckIdle(string) error { return n.inUse }

func (nfsServer) ReleaseFilesystem(context.Context, string, []netip.Addr) error { return nil }

func (h *host) bootFile() string { return h.Dir("saveconfig.json") }

// Run does what `targetcli saveconfig FILE` does.
func (h *host) Run(_ context.Context, c run.Cmd) ([]byte, error) {
	return nil, os.WriteFile(c.Args[1], h.dumpTargets(), 0o600)
}

// dumpTargets returns the names of all targets and backstores in targetcli's format.
func (h *host) dumpTargets() []byte {
	backstores, targets := []any{}, []any{}
	for _, line := range h.Targets() {
		switch parts := strings.Split(line, "/"); {
		case parts[1] == "iscsi" && len(parts) == 4 && parts[3] == "" && strings.HasPrefix(parts[2], "iqn."):
			targets = append(targets, map[string]string{"wwn": parts[2]})
		case len(parts) == 5 && parts[4] == "" && strings.HasPrefix(parts[2], "iblock_"):
			backstores = append(backstores, map[string]string{"name": parts[3]})
		}
	}
	text, err := json.Marshal(map[string]any{"storage_objects": backstores, "targets": targets})
	h.must(err)
	return text
}

func (h *host) resolve(_ context.Context, name string) ([]netip.Addr, error) {
	if address, isKnown := h.resolved[name]; isKnown {
		name = address
	}
	a, err := netip.ParseAddr(name)
	if err != nil {
		return nil, fmt.Errorf("lookup %s: no such host", name)
	}
	return []netip.Addr{a}, nil
}

// mover returns a new Mover, as the daemon does for each step.
func (h *host) mover() *mover.Mover {
	zvols := zvol.NewOpener(storage.Quiet())
	zvols.Open = func(source string) (zvol.Device, error) {
		return zvol.Device{Path: source, SizeBytes: h.Pool.VolumeBytes(oldDataset)}, nil
	}
	return &mover.Mover{
		Parents: h.parents, HostNames: h.names, Resolve: h.resolve,
		Addresses: func() ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback(), netip.MustParseAddr(rig.Address)}, nil
		},
		Volumes: h.Service, Adopter: h.NewAdopter(h.Devices()), ZFS: h.ZFS(), Zvols: zvols, NFS: h.nfs, ExportsFile: h.Dir("exports"),
		Saver: oldtarget.Saver{
			Runner: h, BootFiles: []string{h.bootFile()}, LockFile: h.Dir("targetcli.lock"), ScratchDir: h.Dir("scratch"),
			IsTarnTarget: func(name string) bool { return strings.HasPrefix(name, h.Naming.BaseIQN()) }, IsTarnBackstore: lio.IsBackstoreName,
		},
		Users:       func(string) ([]string, error) { return h.users, nil },
		DeviceUsers: func(context.Context, string) ([]string, error) { return slices.Clone(h.deviceUsers), nil },
		Configfs:    h.configfs, ConfigfsLock: configfs.NewLock(h.Dir("configfs.lock")), Log: storage.Quiet(),
	}
}

// try runs a step. The error includes the obstacles.
func (h *host) try(step importing.Step) (importing.Answer, error) {
	r := h.request
	r.Step = step
	answer, err := h.mover().Do(h.T.Context(), r)
	if err == nil && len(answer.Obstacles) > 0 {
		err = errors.New(strings.Join(answer.Obstacles, "\n"))
	}
	return answer, err
}

// do runs steps as the plugin does, which passes the GUID from the first answer on. It returns all notes.
func (h *host) do(steps ...importing.Step) (notes string) {
	h.T.Helper()
	for _, step := range steps {
		answer, err := h.try(step)
		if err != nil {
			h.T.Fatalf("%s: %v", step, err)
		}
		h.request.GUID = answer.GUID
		notes += strings.Join(answer.Notes, "\n") + "\n"
	}
	return notes
}

func (h *host) importClaim() string {
	h.T.Helper()
	return h.do(importing.CheckImport, importing.Prepare, importing.Move)
}

// wantRefusal requires that a step fails with the given text, and changes nothing.
func (h *host) wantRefusal(step importing.Step, text string) {
	h.T.Helper()
	before := h.state()
	if _, err := h.try(step); err == nil || !strings.Contains(err.Error(), text) {
		h.T.Errorf("%s: got %v, want a refusal with %q", step, err, text)
	}
	h.wantState(before)
}

func (h *host) wantNotes(notes string, texts ...string) {
	h.T.Helper()
	for _, text := range texts {
		if !strings.Contains(notes, text) {
			h.T.Errorf("the notes lack %q:\n%s", text, notes)
		}
	}
}

// state describes the datasets with their own properties and mounts, and the targets.
func (h *host) state() map[string]string {
	state := map[string]string{}
	for _, name := range h.Pool.Names() {
		d := h.get(name)
		state[name], _ = d.Value("mounted")
		for _, property := range d.OwnPropertyNames("") {
			state[name+" "+property], _ = d.Own(property)
		}
	}
	// ZFS cannot unset these properties, so an undo sets their defaults.
	maps.DeleteFunc(state, func(key, value string) bool {
		return strings.HasSuffix(key, "quota") && value == "0" || strings.HasSuffix(key, " canmount") && value == "on"
	})
	if disks, _ := h.Configfs.Try(oldTarget, oldNode, "", ""); len(disks) > 0 {
		state[oldTarget] = fmt.Sprint(disks)
	}
	return state
}

func (h *host) wantState(want map[string]string) {
	h.T.Helper()
	if diff := cmp.Diff(want, h.state()); diff != "" {
		h.T.Errorf("the host differs (-want +got):\n%s", diff)
	}
}

// oldState is the part of state that belongs to the old driver. It omits the safety snapshot that an undo keeps.
func (h *host) oldState() map[string]string {
	state := h.state()
	maps.DeleteFunc(state, func(key, _ string) bool {
		isContainer := strings.HasPrefix(key, rig.Parent) && !strings.Contains(key, newName)
		return isContainer || strings.Contains(key, "@before-tarn.")
	})
	return state
}

func (h *host) wantOldState(want map[string]string) {
	h.T.Helper()
	if diff := cmp.Diff(want, h.oldState()); diff != "" {
		h.T.Errorf("the old driver's state differs (-want +got):\n%s", diff)
	}
}

func (h *host) publish() {
	h.T.Helper()
	h.MustPublish(rig.To(volume.Volume{ID: volumeID}, rig.NodeA))
}

func (h *host) unpublish() { h.must(h.Unpublish(h.T.Context(), volumeID, rig.NodeA)) }
