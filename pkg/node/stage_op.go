package node

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/local/localmount"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// stageOp is the state of one Stage call. The embedded stagerecord.Stage is saved to disk. The
// other fields exist only in memory.
type stageOp struct {
	stagerecord.Stage
	// chap is the source of credentials, which are nil if the target requires none.
	chap        volume.CHAPMode
	credentials *chap.Credentials
	// These two lists contain the user's mount options, except for "ro" and "rw". The values in
	// the sensitive list must not be logged.
	options, sensitive []string
	// table is the mount table from before the volume was attached.
	table []mount.Info
	// noWrites forbids all writes to the device, including mkfs, fsck and journal replay.
	noWrites bool
	// publishedGeneration is the pool's generation in the publish context.
	publishedGeneration uint64
	// located is set once Directory.Locate has succeeded.
	located bool
	// formatted is set once mkfs has succeeded.
	formatted bool
	// format says whether formatting the disk is allowed, and root is the owner and mode for a
	// new root directory. Both fields come from the publish context.
	format volume.Format
	root   *volume.Root
	// zeroed is true if the publish context describes the disk as new. See takeZeroed.
	zeroed bool
	// needsIsolation comes from the publish context. isolationGap is the result of Service.beforeStage.
	needsIsolation bool
	isolationGap   error
}

// newStageOp parses and validates a request. It does not inspect mounts, devices or records.
func (s *Service) newStageOp(req *StageRequest) (*stageOp, error) {
	if err := req.check(); err != nil {
		return nil, err
	}
	stage, c, err := s.parseStageArgs(req.VolumeID, req.StagingPath, req.Capability, req.PublishContext, req.VolumeContext)
	if err != nil {
		return nil, err
	}
	if c.Mode.Known() && req.Capability.Mode.MultiNode() && !c.Mode.MultiNode() {
		return nil, fault.New(fault.Precondition, "volume %s is published to this node with access mode %s and cannot be staged with access mode %s: publish it with the requested mode",
			req.VolumeID, c.Mode, req.Capability.Mode)
	}
	if stage.credentials, err = s.credentials(stage, req.Secrets); err != nil {
		return nil, err
	}
	return stage, nil
}

// parseStageArgs builds a stageOp without credentials. It also returns the parsed publish
// context.
func (s *Service) parseStageArgs(volumeID, path string, capability volume.Capability, publishContext, attributes map[string]string) (*stageOp, volume.PublishContext, error) {
	c, err := volume.ParsePublishContext(publishContext)
	if err != nil {
		return nil, c, err
	}
	if p := input.Word(attributes[volume.ContextProtocol]); p != "" && p != c.Protocol {
		return nil, c, fault.New(fault.Invalid, "the volume's protocol is %q, but the publish context has %q", volume.Printable(p), c.Protocol)
	}
	stage := &stageOp{Stage: stagerecord.Stage{
		VolumeID:       volumeID,
		StagingPath:    path,
		Protocol:       c.Protocol,
		Type:           capability.Type.String(),
		WriteProtected: c.ReadOnly,
		Target:         attach.Target{Dataset: c.Dataset},
	}}
	a, err := s.attacher(&stage.Stage)
	if err != nil {
		return nil, c, err
	}
	stage.publishedGeneration = c.Generation
	stage.Generation = max(c.Generation, s.generationOf(stage.Pool()))
	if stage.Target, stage.chap, err = a.Parse(publishContext); err != nil {
		return nil, c, err
	}
	stage.Target.Publication = c.Publication
	if stage.Target.IsLocal() { // it gets this machine's copy, even if the node knows of a later one
		stage.Target.VolumeID, stage.Generation = volumeID, c.Generation
	}
	stage.format, stage.root, stage.zeroed = c.Format, c.Root, c.Zeroed
	stage.needsIsolation = c.NeedsIsolation
	stage.noWrites = c.ReadOnly || capability.Mode.ReaderOnly()
	stage.ReadOnly = stage.noWrites
	if err := stage.applyCapability(capability, attributes); err != nil {
		return nil, c, err
	}
	if stage.Kind() == volume.Filesystem {
		return stage, c, nil
	}
	if stage.Type == volume.Mount.String() && capability.Mode.MultiNode() && !capability.Mode.ReaderOnly() {
		return nil, c, fault.New(fault.Invalid, "an iSCSI filesystem cannot be shared between nodes if any of them writes (access mode %s): use NFS", capability.Mode)
	}
	return stage, c, nil
}

// applyCapability sets the filesystem type and mount options from the capability, falling
// back to the volume's attributes.
func (stage *stageOp) applyCapability(c volume.Capability, attributes map[string]string) error {
	if c.Type == volume.Block {
		if stage.Kind() == volume.Filesystem {
			return fault.New(fault.Invalid, "an NFS volume cannot be used as a block device: use protocol iscsi")
		}
		return nil
	}
	stage.FSType = c.FSType
	if stage.FSType == "" {
		stage.FSType = input.Word(attributes[volume.ContextFSType])
	}
	switch {
	case stage.Kind() == volume.Filesystem && volume.NFSAccepts(stage.FSType):
		stage.FSType = fsTypeNFS
		if stage.IsLocalDataset() {
			stage.FSType = localmount.FSType
		}
	case stage.Kind() == volume.Filesystem:
		return fault.New(fault.Invalid, "an NFS volume cannot have filesystem %q: omit the fs type", volume.Printable(stage.FSType))
	case stage.FSType == "":
		stage.FSType = volume.DefaultFilesystem
	case stage.Kind() == volume.Disk && !volume.IsDiskFilesystem(stage.FSType):
		return fault.New(fault.Invalid, "filesystem %q is not supported: use ext4, ext3 or xfs", volume.Printable(stage.FSType))
	}
	var readOnly bool
	var err error
	if len(c.MountFlags) > 0 {
		stage.sensitive, readOnly, err = parseOptions(withClassOptions(c.MountFlags, attributes[volume.ContextMountOptions]))
	} else {
		stage.options, readOnly, err = parseOptions([]string{attributes[volume.ContextMountOptions]})
	}
	stage.ReadOnly = stage.ReadOnly || readOnly
	return err
}

func (s *Service) credentials(stage *stageOp, secrets map[string]string) (*chap.Credentials, error) {
	var pair chap.Credentials
	switch stage.chap {
	case volume.CHAPNone:
		return nil, nil
	case volume.CHAPSecrets:
		var err error
		if pair, err = chap.FromSecrets(secrets); err != nil {
			return nil, err
		}
	default:
		key := s.nodeKey
		if s.keySource != nil {
			var err error
			if key, err = s.keySource(); err != nil {
				return nil, err
			}
		}
		if len(key) == 0 {
			return nil, fault.New(fault.Precondition, "the target requires a derived CHAP password, but this node has no key: configure the node's CHAP key file")
		}
		pair = chap.Derive(key, s.id.Name, stage.Target.Serial)
	}
	return &pair, nil
}

// mountOptions returns the options of the staging mount.
func (s *Service) mountOptions(stage *stageOp) (options, sensitive []string) {
	options, sensitive = slices.Clone(stage.options), slices.Clone(stage.sensitive)
	if stage.Kind() == volume.Filesystem {
		// Add the NFS defaults to whichever list contains the user's mount options. The user's
		// options are never split across the two lists.
		if len(sensitive) > 0 {
			sensitive = s.nfsOptions(sensitive)
		} else {
			options = s.nfsOptions(options)
		}
	}
	if stage.ReadOnly {
		options = append([]string{"ro"}, options...)
	}
	if stage.FSType == "xfs" {
		// XFS refuses to mount two filesystems with the same UUID, and a clone has the UUID of its
		// source. Disable that check for every volume, because a source can be mounted after its
		// clone.
		options = append(options, "nouuid")
	}
	return options, sensitive
}

// isFilesystemReadOnly reports whether the whole filesystem, not only this mount, is
// read-only or shut down. The kernel can put a filesystem into these states after an error.
func isFilesystemReadOnly(i mount.Info) bool {
	for _, o := range i.SuperOptions {
		if o == "ro" || o == "emergency_ro" || o == "shutdown" {
			return true
		}
	}
	return false
}
