package node

import (
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// StageRequest holds the arguments of Stage.
type StageRequest struct {
	VolumeID, StagingPath string
	Capability            volume.Capability
	// PublishContext is the result of ControllerPublishVolume.
	PublishContext map[string]string
	// VolumeContext holds the volume's attributes.
	VolumeContext map[string]string
	Secrets       map[string]string
}

// PublishRequest holds the arguments of Publish.
type PublishRequest struct {
	VolumeID, StagingPath, TargetPath      string
	Capability                             volume.Capability
	ReadOnly                               bool
	PublishContext, VolumeContext, Secrets map[string]string
}

// maxPath is PATH_MAX without its terminating zero.
const maxPath = 4095

// CheckPath returns an error unless path is clean and absolute. label names the path in the
// error, such as "target path".
func CheckPath(label, path string) error {
	isCleanAbsolute := filepath.IsAbs(path) && filepath.Clean(path) == path
	isUsable := path != "/" && len(path) <= maxPath && !strings.ContainsRune(path, 0)
	switch {
	case path == "":
		return fault.New(fault.Invalid, "the %s is missing", label)
	case !isCleanAbsolute || !isUsable:
		return fault.New(fault.Invalid, "%s %q is not a clean absolute path", label, volume.Printable(path))
	}
	return nil
}

func (r *StageRequest) check() error {
	if _, err := volume.ParseID(r.VolumeID); err != nil {
		return err
	}
	if err := CheckPath("staging path", r.StagingPath); err != nil {
		return err
	}
	return r.Capability.Check()
}

func (r *PublishRequest) check() error {
	// Check for an ephemeral volume before parsing the ID. The orchestrator chooses the ID of
	// such a volume, so ParseID would fail with a misleading error.
	if r.StagingPath == "" && r.VolumeContext[volume.ContextEphemeral] == "true" {
		return fault.New(fault.Invalid, "ephemeral volumes are disabled: use a claim")
	}
	if _, err := volume.ParseID(r.VolumeID); err != nil {
		return err
	}
	if err := CheckPath("target path", r.TargetPath); err != nil {
		return err
	}
	if err := r.Capability.Check(); err != nil {
		return err
	}
	if r.StagingPath == "" {
		return fault.New(fault.Precondition, "the staging path is missing: stage the volume first, and pass its staging path in the request")
	}
	if err := CheckPath("staging path", r.StagingPath); err != nil {
		return err
	}
	if r.StagingPath == r.TargetPath {
		return fault.New(fault.Invalid, "staging path and target path are the same")
	}
	return nil
}
