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
}

// IsDeleted reports whether the deletion of the object has begun.
func (m Meta) IsDeleted() bool { return m.DeletionTimestamp != "" }

// Reference names another object.
type Reference struct{ Kind, Namespace, Name, UID string }

// Condition is a condition of a pod or a node.
type Condition struct{ Type, Status string }

// Conditions lists the conditions of an object.
type Conditions []Condition

// Has reports whether a condition is true.
func (c Conditions) Has(name string) bool { return slices.Contains(c, Condition{name, "True"}) }

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Meta   `json:"metadata"`
	Spec   struct{ StorageClassName, VolumeName string }
	Status struct{ Phase string }
}

func (Claim) resource() string { return "persistentvolumeclaims" }

// Volume is a PersistentVolume.
type Volume struct {
	Meta `json:"metadata"`
	Spec struct {
		StorageClassName string
		ClaimRef         Reference
		CSI              struct{ Driver, VolumeHandle string }
	}
}

func (Volume) resource() string { return "persistentvolumes" }

// Class is a StorageClass.
type Class struct {
	Meta                           `json:"metadata"`
	Provisioner, VolumeBindingMode string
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
	Meta   `json:"metadata"`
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

// Pod is a pod.
type Pod struct {
	Meta `json:"metadata"`
	Spec struct {
		NodeName   string
		Containers []struct {
			Name string
			Env  []struct{ Name, Value string }
		}
		Volumes []struct {
			Name                  string
			PersistentVolumeClaim struct{ ClaimName string }
			Ephemeral             *struct{}
		}
	}
	Status struct {
		Phase             string
		Conditions        Conditions
		ContainerStatuses []struct {
			Name  string
			State struct{ Running *struct{} }
		}
	}
}

func (Pod) resource() string { return "pods" }

// IsReservedFor reports whether the volume points back to a claim. The claim's volumeName proves nothing,
// because a tenant can set it to any name.
func (v Volume) IsReservedFor(c Claim) bool {
	ref := v.Spec.ClaimRef
	return ref.Namespace == c.Namespace && ref.Name == c.Name && (ref.UID == "" || ref.UID == c.UID)
}
