package kubectl

import (
	"slices"
	"time"
)

// Object is a type of the Kubernetes API, reduced to the fields that the plugin reads.
type Object interface{ resource() string }

// Meta is the metadata of an object.
type Meta struct {
	Name, Namespace, UID, DeletionTimestamp string
	Labels, Annotations                     map[string]string
	ResourceVersion                         string
	Finalizers                              []string
	OwnerReferences                         []Fields
	// ManagedFields is read only with the flag WithManagers.
	ManagedFields []Fields `json:",omitempty"`
}

// WithManagers is the flag for Get that reads Meta.ManagedFields.
const WithManagers = "--show-managed-fields"

// IsDeleted reports whether the deletion of the object has begun.
func (m Meta) IsDeleted() bool { return m.DeletionTimestamp != "" }

// Reference names another object.
type Reference struct{ Kind, Namespace, Name, UID string }

// Condition is a condition of a pod, a node or a Deployment.
type Condition struct{ Type, Status, Reason, Message string }

// Conditions lists the conditions of an object.
type Conditions []Condition

// Has reports whether a condition is true.
func (c Conditions) Has(name string) bool { return c.Get(name).Status == "True" }

// Get returns a condition, or the zero value if the object lacks it.
func (c Conditions) Get(name string) Condition {
	if at := slices.IndexFunc(c, func(one Condition) bool { return one.Type == name }); at >= 0 {
		return c[at]
	}
	return Condition{}
}

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Meta `json:"metadata"`
	Spec struct {
		StorageClassName, VolumeName, VolumeMode string
		AccessModes                              []string
		Resources                                struct{ Requests, Limits map[string]string }
		AttributesClass                          string `json:"volumeAttributesClassName"`
		DataSource, DataSourceRef, Selector      Fields
	}
	Status struct {
		Phase    string
		Capacity struct{ Storage string }
	}
}

func (Claim) resource() string { return "persistentvolumeclaims" }

// Volume is a PersistentVolume.
type Volume struct {
	Meta `json:"metadata"`
	Spec struct {
		StorageClassName string
		ClaimRef         Reference
		CSI              struct {
			Driver, VolumeHandle, FSType string
			VolumeAttributes             map[string]string
			ReadOnly                     bool
		}
		NFS, HostPath, Local struct{ Path string }
		ISCSI                struct{ IQN string }
		NodeAffinity         struct {
			Required struct{ NodeSelectorTerms []NodeTerm }
		}
		MountOptions    []string
		Capacity        struct{ Storage string }
		AccessModes     []string
		VolumeMode      string
		ReclaimPolicy   string `json:"persistentVolumeReclaimPolicy"`
		AttributesClass string `json:"volumeAttributesClassName"`
	}
	Status struct{ Phase string }
}

func (Volume) resource() string { return "persistentvolumes" }

// Class is a StorageClass.
type Class struct {
	Meta                           `json:"metadata"`
	Provisioner, VolumeBindingMode string
	Parameters                     map[string]string
	MountOptions                   []string
}

func (Class) resource() string { return "storageclasses" }

// Namespace is a namespace.
type Namespace struct {
	Meta `json:"metadata"`
}

func (Namespace) resource() string { return "namespaces" }

// Binding is a ClusterRoleBinding.
type Binding struct {
	Meta     `json:"metadata"`
	Subjects []Reference
}

func (Binding) resource() string { return "clusterrolebindings" }

// Node is a node.
type Node struct {
	Meta `json:"metadata"`
	Spec struct {
		Taints []struct{ Key, Value, Effect string }
	}
	Status struct{ Conditions Conditions }
}

func (Node) resource() string { return "nodes" }

// CSINode is the list of the drivers that have registered on a node.
type CSINode struct {
	Meta `json:"metadata"`
	Spec struct{ Drivers []Reference }
}

func (CSINode) resource() string { return "csinodes" }

// Attachment is a VolumeAttachment.
type Attachment struct {
	Meta `json:"metadata"`
	Spec struct {
		NodeName string
		Source   struct{ PersistentVolumeName string }
	}
	Status struct {
		Attached                 bool
		AttachError, DetachError struct{ Message string }
	}
}

func (Attachment) resource() string { return "volumeattachments" }

// Event is an event of the core API.
type Event struct {
	Meta                     `json:"metadata"`
	InvolvedObject           Reference
	Type, Reason, Message    string
	LastTimestamp, EventTime time.Time
}

func (Event) resource() string { return "events" }

// SnapshotContent is a VolumeSnapshotContent.
type SnapshotContent struct {
	Spec struct {
		Driver            string
		Source            struct{ VolumeHandle, SnapshotHandle string }
		VolumeSnapshotRef Reference
	}
	Status struct{ SnapshotHandle string }
}

func (SnapshotContent) resource() string { return "volumesnapshotcontents.snapshot.storage.k8s.io" }

// SnapshotClass is a VolumeSnapshotClass.
type SnapshotClass struct {
	Meta   `json:"metadata"`
	Driver string
}

func (SnapshotClass) resource() string { return "volumesnapshotclasses.snapshot.storage.k8s.io" }

// Quota is a ResourceQuota.
type Quota struct {
	Meta   `json:"metadata"`
	Status struct{ Hard, Used map[string]string }
}

func (Quota) resource() string { return "resourcequotas" }

// ZFSVolume is zfs-localpv's record of a dataset.
type ZFSVolume struct {
	Meta `json:"metadata"`
	Spec struct{ OwnerNodeID, PoolName, VolumeType, Capacity, Shared string }
}

func (ZFSVolume) resource() string { return "zfsvolumes.zfs.openebs.io" }

// IsReservedFor reports whether the volume points back to a claim. The claim's volumeName proves nothing,
// because a tenant can set it to any name.
func (v Volume) IsReservedFor(c Claim) bool {
	ref := v.Spec.ClaimRef
	return ref.Namespace == c.Namespace && ref.Name == c.Name && (ref.UID == "" || ref.UID == c.UID)
}
