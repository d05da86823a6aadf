package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

// Users choose the name of democratic-csi's driver, so the attributes of a PersistentVolume identify both drivers.
const (
	democraticKey = "provisioner_driver"
	localPVKey    = "openebs.io/poolname"
)

func isOfOldDriver(pv *kubectl.Volume) bool {
	return pv.Spec.CSI.VolumeAttributes[democraticKey]+pv.Spec.CSI.VolumeAttributes[localPVKey] != ""
}

// readSource finds out where the old driver has the dataset.
func (j *job) readSource(ctx context.Context) error {
	s, attributes := &j.journal.Request.Source, j.theirs.Spec.CSI.VolumeAttributes
	s.Name, s.Parent = j.theirs.Spec.CSI.VolumeHandle, attributes[localPVKey]
	switch kind := attributes[democraticKey]; {
	case kind == "zfs-generic-nfs":
		s.Server, s.Share = attributes["server"], attributes["share"]
	case kind == "zfs-generic-iscsi":
		s.Server, _, _ = strings.Cut(cmp.Or(attributes["portal"], attributes["portals"]), ",")
		s.Share, s.IsDisk = attributes["iqn"], true
	case kind != "":
		return fmt.Errorf("it comes from democratic-csi's %s, but only zfs-generic-nfs and zfs-generic-iscsi can be imported: use `tarn adopt`", kind)
	case s.Parent == "":
		return errors.New("it comes from neither democratic-csi nor zfs-localpv: copy its data instead")
	default:
		object, err := j.requireZFSVolume(ctx)
		if err != nil {
			return err
		}
		s.Parent, s.Node, s.IsDisk = object.Spec.PoolName, object.Spec.OwnerNodeID, object.Spec.VolumeType != "DATASET"
	}
	if host, _, err := net.SplitHostPort(s.Server); err == nil {
		s.Server = host
	}
	s.Server = strings.Trim(s.Server, "[]")
	return s.CheckName()
}

func isLocalPV(s importing.Source) bool { return s.Parent != "" }

// findZFSVolume returns nil if the object is missing, or if the old driver is not zfs-localpv.
func (j *job) findZFSVolume(ctx context.Context) (found *kubectl.ZFSVolume, _ error) {
	s := j.journal.Request.Source
	if !isLocalPV(s) {
		return found, nil
	}
	list, err := kubectl.List[kubectl.ZFSVolume](ctx, j.Kube, "", "--all-namespaces", "--field-selector=metadata.name="+s.Name)
	switch {
	case len(list) > 1:
		err = fmt.Errorf("namespaces %s and %s both have a ZFSVolume %s: remove the finalizer of the unused one, and then delete it", list[0].Namespace, list[1].Namespace, s.Name)
	case len(list) == 1:
		found = &list[0]
	case kubectl.LacksResource(err):
		err = nil
	}
	return found, err
}

// requireZFSVolume refuses an object that is being deleted, because zfs-localpv would then destroy the dataset.
func (j *job) requireZFSVolume(ctx context.Context) (*kubectl.ZFSVolume, error) {
	object, err := j.findZFSVolume(ctx)
	isGone := object == nil || object.IsDeleted()
	if s := j.journal.Request.Source; err == nil && isLocalPV(s) && isGone {
		err = fmt.Errorf("the ZFSVolume %s is missing or being deleted, so zfs-localpv cannot serve the dataset", s.Name)
	}
	return object, err
}

// resizeZFSVolume records the expansions since the import. zfs-localpv takes the size of a clone from this field.
func (j *job) resizeZFSVolume(ctx context.Context) error {
	object, err := j.findZFSVolume(ctx)
	if object == nil {
		return err
	}
	if size := j.journal.Request.SizeBytes; size > bytesOf(object.Spec.Capacity) {
		_, err = kubectl.Patch[kubectl.ZFSVolume](ctx, j.Kube, object.Meta, nil, kubectl.Fields{"capacity": strconv.FormatInt(size, 10)})
	}
	return err
}

// deleteZFSVolume removes the finalizer first. zfs-localpv destroys the dataset of each object that it finds in the state
// of deletion (syncZV in pkg/mgmt/volume/volume.go), and an object without finalizers is never in that state.
func (j *job) deleteZFSVolume(ctx context.Context) error {
	object, err := j.findZFSVolume(ctx)
	if object == nil {
		return err
	}
	if _, err := kubectl.Patch[kubectl.ZFSVolume](ctx, j.Kube, object.Meta, kubectl.Fields{"finalizers": nil}, nil); err != nil {
		return err
	}
	return kubectl.Delete[kubectl.ZFSVolume](ctx, j.Kube, object.Meta, false)
}

// bytesOf returns zero for a missing quantity. The API server accepts no invalid one.
func bytesOf(quantity string) int64 {
	bytes, err := kubectl.QuantityBytes(quantity)
	if err != nil {
		return 0
	}
	return bytes
}
