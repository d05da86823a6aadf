package kube

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/yamlout"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// PersistentVolume holds the fields of a Kubernetes PersistentVolume that Tarn sets.
type PersistentVolume struct {
	APIVersion string               `yaml:"apiVersion"`
	Kind       string               `yaml:"kind"`
	Metadata   PersistentVolumeMeta `yaml:"metadata"`
	Spec       PersistentVolumeSpec `yaml:"spec"`
}

// PersistentVolumeMeta is the metadata of a PersistentVolume.
type PersistentVolumeMeta struct {
	Name        string            `yaml:"name"`
	Annotations map[string]string `yaml:"annotations"`
}

// PersistentVolumeSpec is the spec of a PersistentVolume.
type PersistentVolumeSpec struct {
	Capacity      Capacity       `yaml:"capacity"`
	VolumeMode    string         `yaml:"volumeMode"`
	AccessModes   []string       `yaml:"accessModes"`
	ReclaimPolicy string         `yaml:"persistentVolumeReclaimPolicy"`
	StorageClass  string         `yaml:"storageClassName,omitempty"`
	ClaimRef      *ClaimRef      `yaml:"claimRef,omitempty"`
	CSI           CSISource      `yaml:"csi"`
	NodeAffinity  map[string]any `yaml:"nodeAffinity,omitempty"`
}

// Capacity is the volume's size.
type Capacity struct {
	Storage string `yaml:"storage"`
}

// ClaimRef reserves a PersistentVolume for a claim.
type ClaimRef struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string `yaml:"kind"`
	Namespace  string `yaml:"namespace"`
	Name       string `yaml:"name"`
}

// CSISource holds the values that Kubernetes passes to the driver in CSI calls.
type CSISource struct {
	Driver           string            `yaml:"driver"`
	VolumeHandle     string            `yaml:"volumeHandle"`
	FSType           string            `yaml:"fsType,omitempty"`
	VolumeAttributes map[string]string `yaml:"volumeAttributes"`
}

// The access modes of Kubernetes.
const (
	readWriteOnce    = "ReadWriteOnce"
	readOnlyMany     = "ReadOnlyMany"
	readWriteMany    = "ReadWriteMany"
	readWriteOncePod = "ReadWriteOncePod"
)

// accessModes maps each CSI access mode to the closest Kubernetes access mode.
var accessModes = map[volume.AccessMode]string{
	volume.SingleNodeWriter:       readWriteOnce,
	volume.SingleNodeMultiWriter:  readWriteOnce,
	volume.SingleNodeSingleWriter: readWriteOncePod,
	volume.SingleNodeReaderOnly:   readOnlyMany,
	volume.MultiNodeReaderOnly:    readOnlyMany,
	volume.MultiNodeSingleWriter:  readWriteMany,
	volume.MultiNodeMultiWriter:   readWriteMany,
}

// dnsLabel matches an RFC 1123 label.
var dnsLabel = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// Classes maps a volume kind, such as "nfs", "iscsi/xfs" or "iscsi/block", to the name of a
// storage class.
type Classes map[string]string

// classKinds lists the valid keys of Classes.
func classKinds() []string {
	kinds := volume.Protocols()
	for _, p := range volume.Disk.Protocols() {
		kinds = append(kinds, p+"/ext4", p+"/ext3", p+"/xfs", p+"/block")
	}
	return kinds
}

// ParseClasses parses the values of the --storage-class flag. A value of the form KIND=NAME
// sets the class for one kind of volume. A plain NAME sets the class for all volumes.
func ParseClasses(list []string) (Classes, error) {
	classes := Classes{}
	for _, text := range list {
		of, name := volume.Protocols(), text
		if kind, class, given := strings.Cut(text, "="); given {
			if kind = input.Word(kind); !slices.Contains(classKinds(), kind) {
				return nil, fault.New(fault.Invalid, "--storage-class is %q; in KIND=NAME, KIND must be one of %s", volume.Printable(text), strings.Join(classKinds(), ", "))
			}
			of, name = []string{kind}, class
		}
		if name = strings.TrimSpace(name); !volume.ValidSubdomain(name) {
			return nil, fault.New(fault.Invalid, "--storage-class is %q; that is not a valid storage class name", volume.Printable(text))
		}
		for _, kind := range of {
			if classes[kind] != "" {
				return nil, fault.New(fault.Invalid, "--storage-class specifies two classes for %s volumes: %s and %s", kind, classes[kind], name)
			}
			classes[kind] = name
		}
	}
	return classes, nil
}

// lookup returns the storage class for a PersistentVolume. A specific entry such as
// "iscsi/xfs" takes precedence over a general entry such as "iscsi".
func (c Classes) lookup(protocol string, o PersistentVolume) string {
	exact := o.Spec.CSI.FSType
	if o.Spec.VolumeMode == "Block" {
		exact = "block"
	}
	return cmp.Or(c[protocol+"/"+exact], c[protocol])
}

// PersistentVolumes builds one PersistentVolume (PV) for each volume in list, in order. The
// second result contains warnings for the operator.
//
// A volume can record the claim that it was created for. The PV gets a claimRef to that
// claim, unless it is temporary or another volume records it too. A PV without a claimRef gets no
// storage class, so that unrelated claims of that class cannot bind to the existing data.
//
// Each PV gets its original name, unless that name is invalid or not unique.
func PersistentVolumes(driver string, list []record.Recoverable, classes Classes) ([]PersistentVolume, []string) {
	names, claims := map[string]int{}, map[[2]string][]string{}
	for _, v := range list {
		names[originalName(v)]++
		claims[claimOf(v)] = append(claims[claimOf(v)], v.ID)
	}
	var all []PersistentVolume
	var warnings []string
	for _, v := range list {
		o := newPersistentVolume(driver, v)
		if o.Metadata.Name == "" || names[o.Metadata.Name] > 1 {
			o.Metadata.Name = "tarn-" + v.UUID
		}
		switch same := claims[claimOf(v)]; {
		case v.Owner.Claim == "":
		case !volume.ValidSubdomain(v.Owner.Claim) || !dnsLabel.MatchString(v.Owner.Namespace):
			warnings = append(warnings, fmt.Sprintf("volume %s gets no claimRef: the recorded claim name %q or namespace %q is not valid", v.ID, v.Owner.Claim, v.Owner.Namespace))
		case isTemporaryClaim(v.Owner.Claim):
			warnings = append(warnings, fmt.Sprintf("volume %s gets no claimRef: %s is the temporary claim of a volume populator: bind the real claim with volumeName", v.ID, v.Owner))
		case len(same) > 1:
			warnings = append(warnings, fmt.Sprintf("volume %s gets no claimRef: claim %s owns several volumes (%s); find out which volume the claim used", v.ID, v.Owner, strings.Join(same, " and ")))
		default:
			o.Spec.ClaimRef = &ClaimRef{APIVersion: "v1", Kind: "PersistentVolumeClaim", Namespace: v.Owner.Namespace, Name: v.Owner.Claim}
			o.Spec.StorageClass = classes.lookup(v.Protocol, o)
		}
		all = append(all, o)
	}
	return all, warnings
}

// claimOf returns the namespace and name of the claim that a volume was created for.
func claimOf(v record.Recoverable) [2]string {
	return [2]string{v.Owner.Namespace, v.Owner.Claim}
}

// originalName returns the name that the volume's PersistentVolume had. If no valid name was
// recorded, it falls back to the CSI volume name, because external-provisioner names each
// volume after its PersistentVolume. It returns "" if neither name is valid.
func originalName(v record.Recoverable) string {
	for _, name := range []string{v.Owner.Volume, v.Name} {
		if volume.ValidSubdomain(name) {
			return name
		}
	}
	return ""
}

// newPersistentVolume returns the object for a volume, without claimRef and storage class.
func newPersistentVolume(driver string, v record.Recoverable) PersistentVolume {
	o := PersistentVolume{APIVersion: "v1", Kind: "PersistentVolume"}
	o.Metadata = PersistentVolumeMeta{
		Name: originalName(v),
		// external-provisioner deletes only volumes that have this annotation.
		Annotations: map[string]string{"pv.kubernetes.io/provisioned-by": driver},
	}
	o.Spec = PersistentVolumeSpec{
		Capacity:      Capacity{Storage: volume.Size(v.CapacityBytes).Quantity()},
		VolumeMode:    "Filesystem",
		ReclaimPolicy: "Retain",
		CSI:           CSISource{Driver: driver, VolumeHandle: v.ID, VolumeAttributes: v.Context},
	}
	if v.Zone != "" {
		inZone := map[string]any{"key": volume.ZoneKey, "operator": "In", "values": []any{v.Zone}}
		term := map[string]any{"matchExpressions": []any{inZone}}
		o.Spec.NodeAffinity = map[string]any{"required": map[string]any{"nodeSelectorTerms": []any{term}}}
	}
	kind := volume.Mount
	if !slices.ContainsFunc(v.Capabilities, func(c volume.Capability) bool { return c.Type == volume.Mount }) {
		kind, o.Spec.VolumeMode = volume.Block, "Block"
	}
	for _, c := range v.Capabilities {
		if c.Type != kind {
			continue
		}
		o.Spec.AccessModes = append(o.Spec.AccessModes, accessModes[c.Mode])
		if o.Spec.CSI.FSType == "" {
			o.Spec.CSI.FSType = c.FSType
		}
	}
	o.Spec.AccessModes = normalizeAccessModes(o.Spec.AccessModes)
	return o
}

// normalizeAccessModes sorts and deduplicates access modes. If ReadWriteOncePod appears
// together with other modes, it is replaced with ReadWriteOnce, because Kubernetes rejects
// that combination.
func normalizeAccessModes(list []string) []string {
	slices.Sort(list)
	list = slices.Compact(list)
	if at := slices.Index(list, readWriteOncePod); at >= 0 && len(list) > 1 {
		list[at] = readWriteOnce
		slices.Sort(list)
		list = slices.Compact(list)
	}
	return list
}

// WriteManifests writes objects as YAML documents.
func WriteManifests[Object any](w io.Writer, list []Object) error {
	var out bytes.Buffer
	for _, o := range list {
		text, err := yamlout.Manifest(o)
		if err != nil {
			return err
		}
		out.WriteString("---\n")
		out.Write(text)
	}
	_, err := w.Write(out.Bytes())
	return err
}
