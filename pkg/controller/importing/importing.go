package importing

import (
	"regexp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Step selects what a host does. Each step can be repeated.
type Step string

// These steps change nothing.
const (
	Locate      Step = "locate"
	CheckImport Step = "checkImport"
	CheckUndo   Step = "checkUndo"
)

// These steps change the dataset.
const (
	// Prepare takes the safety snapshot. The old driver still serves the dataset afterwards.
	Prepare Step = "prepare"
	// Move removes the old share, and turns the dataset into a volume.
	Move Step = "move"
	// Return undoes Prepare and Move, or any part of them.
	Return Step = "return"
	// Finish removes what only Return needs.
	Finish Step = "finish"
)

// Source is what the old driver's objects state about a dataset.
type Source struct {
	// Name is the last part of the dataset's name.
	Name   string `json:"name"`
	IsDisk bool   `json:"disk,omitempty"`
	// Parent and Node come from zfs-localpv.
	Parent string `json:"parent,omitempty"`
	Node   string `json:"node,omitempty"`
	// Server and Share come from democratic-csi. Share is an exported directory, or the name of an iSCSI target.
	Server string `json:"server,omitempty"`
	Share  string `json:"share,omitempty"`
}

// Request is one step for one dataset.
type Request struct {
	Step   Step   `json:"step"`
	Source Source `json:"source"`
	// GUID is empty in the first check. After that, it keeps each step away from a copy of the dataset.
	GUID string `json:"guid,omitempty"`
	// IsHostChosen is true if the user has named the host for this one claim, and so vouches that its dataset is the right one.
	IsHostChosen bool `json:"hostChosen,omitempty"`
	// HostNode is the name of the host's Node, if the plugin knows it.
	HostNode string `json:"hostNode,omitempty"`
	// ExceptPools lists the pools that the host does not serve for this router.
	ExceptPools []string `json:"exceptPools,omitempty"`

	// The other fields describe the new volume. Cluster is the UID of the namespace kube-system.
	Claim      volume.Owner        `json:"claim"`
	Cluster    string              `json:"cluster,omitempty"`
	SizeBytes  int64               `json:"sizeBytes,omitempty"`
	IsBlock    bool                `json:"block,omitempty"`
	Modes      []volume.AccessMode `json:"modes,omitempty"`
	Parameters map[string]string   `json:"parameters,omitempty"`
}

// Answer is the result of a step.
type Answer struct {
	// Dataset is the dataset's name before the step. It is empty if the host lacks the dataset.
	Dataset string `json:"dataset,omitempty"`
	GUID    string `json:"guid,omitempty"`
	// IsDeleted is true if the imported volume is in the trash.
	IsDeleted bool `json:"deleted,omitempty"`
	// Obstacles has the reasons why a check has failed.
	Obstacles []string `json:"obstacles,omitempty"`
	Notes     []string `json:"notes,omitempty"`

	// CheckImport sets the fields of the PersistentVolume.
	Handle     string            `json:"handle,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
	Zone       string            `json:"zone,omitempty"`
}

var provisionedName = regexp.MustCompile(`^pvc-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// CheckName refuses any name but one that Kubernetes gives to a provisioned PersistentVolume.
// The old driver's parent is often the whole pool, whose other children must stay out of a cluster's reach.
func (s Source) CheckName() error {
	if !provisionedName.MatchString(s.Name) {
		return fault.New(fault.Invalid, "the dataset %q is not named pvc-UUID: take it over with `tarn adopt` on the storage host", volume.Printable(s.Name))
	}
	return nil
}

// VolumeName returns the name of Tarn's volume and of its PersistentVolume. The old PersistentVolume keeps its name.
func (s Source) VolumeName() string { return "tarn-" + strings.TrimPrefix(s.Name, "pvc-") }
