package node

import (
	"maps"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakenode"
)

// The node has no code for this protocol. Every test that uses eachKind runs on it too.
func init() { volume.AddProtocol(fakenode.CableProtocol) }

// cable creates a volume of the third protocol with a blank disk.
func (e *env) cable(name string, c volume.Capability) *vol {
	v := e.disk(name, c)
	delete(e.LUNs, v.key)
	v.key, v.lun.Index = v.lun.Serial, 0
	e.LUNs[v.key] = v.lun
	v.context = volume.PublishContext{Protocol: fakenode.CableProtocol.Name}.Map()
	maps.Copy(v.context, fakenode.CableContact("192.0.2.10:4420", v.lun.Serial, volume.CHAPDerived))
	return v
}

func TestThirdProtocolHasOneWriter(t *testing.T) {
	e := newEnv(t)
	v := e.cable("pvc-1", with(ext4(), volume.MultiNodeMultiWriter))
	wantKind(t, e.stage(v.stageRequest()), fault.Invalid, "cannot be shared")
	e.wantClean()
}

func TestThirdProtocolIsNotFormattedTwice(t *testing.T) {
	e := newEnv(t)
	v := e.cable("pvc-1", ext4())
	v.context[volume.KeyFormat] = string(volume.FormatNever)
	wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "written before")
	delete(v.context, volume.KeyFormat)
	must(t, e.stage(v.stageRequest()))
	must(t, e.unstage(v, v.staging))
	v.lun.Content = ""
	wantKind(t, e.stage(v.stageRequest()), fault.Precondition, "had a filesystem")
	if e.count("mkfs") != 1 {
		t.Errorf("effects: %v", e)
	}
}

func TestThirdProtocolParsesItsOwnKeys(t *testing.T) {
	e := newEnv(t)
	v := e.cable("pvc-1", ext4())
	v.context = volume.PublishContext{Protocol: fakenode.CableProtocol.Name}.Map()
	wantKind(t, e.stage(v.stageRequest()), fault.Invalid, `"plug"`)
}

func TestThirdProtocolGrows(t *testing.T) {
	e := newEnv(t)
	v := e.cable("pvc-1", ext4())
	must(t, e.stage(v.stageRequest()))
	v.lun.Size *= 2
	size, err := e.s.Expand(t.Context(), ExpandRequest{VolumeID: v.id, Path: v.staging, RequiredBytes: v.lun.Size})
	if err != nil || size != v.lun.Size || v.lun.FSSize != size {
		t.Errorf("the disk has %d bytes and its filesystem %d, want %d: %v", size, v.lun.FSSize, v.lun.Size, err)
	}
}

func TestSweepKeepsTheStagedDisksOfEachProtocol(t *testing.T) {
	e := newEnv(t)
	stage := func(list ...*vol) {
		for _, v := range list {
			must(t, e.stage(v.stageRequest()))
		}
	}
	stage(e.cable("lost-1", block()), e.disk("lost-2", block()))
	e.loseState()
	first, second := e.cable("kept-1", block()), e.disk("kept-2", block())
	stage(first, second)
	e.sweep()
	if len(e.Sessions) != 2 || e.Sessions[first.key] == nil || e.Sessions[second.key] == nil {
		t.Errorf("sessions: %v", e.Sessions)
	}
}
