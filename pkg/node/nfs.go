package node

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// filesystemProtocol is the only protocol of the kind volume.Filesystem that the node can mount.
	filesystemProtocol = volume.NFS
	// fsTypeNFS is the filesystem type for all NFS versions. The mount options select the version.
	fsTypeNFS = "nfs"
)

// NFSForwarder lets NFS mounts follow their pool. It is implemented by *forward.Table.
type NFSForwarder interface {
	// Mount chooses the mount source for a target whose Pool is set, and calls mount with it.
	Mount(ctx context.Context, target attach.Target, options []string, mount func(source string) error) error
	// IsSource reports whether a source is the share at the pool's node-local address.
	IsSource(pool, share, source string) bool
	// Problem returns the reason why this node cannot forward a pool's traffic, or nil.
	Problem(pool string) error
}

// mountNFS saves the mount source in the stage record and mounts the NFS volume. If the volume
// can follow its pool, NFSForwarder chooses the source. Otherwise the source is direct, which
// contains the storage host's own address.
func (s *Service) mountNFS(ctx context.Context, stage *stageOp, direct string) error {
	mountFrom := func(source string) error {
		stage.Source = source
		if source == direct {
			stage.Target.Pool = ""
		}
		if err := s.records.SaveStage(&stage.Stage); err != nil {
			return err
		}
		return s.mountSource(ctx, stage, source)
	}
	if stage.Target.Pool == "" || s.forwarder == nil {
		return mountFrom(direct)
	}
	return s.forwarder.Mount(ctx, stage.Target, slices.Concat(s.mountOptions(stage)), mountFrom)
}

// recoverNFS completes a lost stage record from a mount. It returns false if the mount is not an
// NFS export, or if NFS is disabled.
func (s *Service) recoverNFS(rec *stagerecord.Stage, i mount.Info) bool {
	server, share, ok := strings.Cut(i.Source, ":/")
	if !ok || !volume.IsNFSFilesystem(i.FSType) || s.attachers[volume.NFS] == nil {
		return false
	}
	rec.Protocol, rec.FSType, rec.Source = volume.NFS, fsTypeNFS, i.Source
	rec.Target = attach.Target{Server: server, Share: path.Clean("/" + share)}
	return true
}

// recoverForwarded sets Source and Target.Pool in a record if the volume is mounted through its
// pool's node-local address. A record that was rebuilt from the publish context lacks these
// fields, because the context does not contain that address. mounts lists the mounts at the
// staging path.
func (s *Service) recoverForwarded(rec *stagerecord.Stage, mounts []mount.Info) error {
	mayBeForwarded := s.forwarder != nil && rec.Protocol == volume.NFS
	if !mayBeForwarded || rec.Source != "" || len(mounts) == 0 {
		return nil
	}
	source := mounts[len(mounts)-1].Source
	id, err := volume.ParseID(rec.VolumeID)
	if err == nil && s.forwarder.IsSource(id.Pool, rec.Target.Share, source) {
		rec.Source, rec.Target.Pool = source, id.Pool
	}
	return err
}

// forwardingHealth adds a condition for each pool of the NFS volumes whose traffic cannot be forwarded.
func (s *Service) forwardingHealth(list *conditions, staged []*stagerecord.Stage) {
	seen := map[string]bool{}
	for _, r := range staged {
		if s.forwarder == nil || r.Protocol != volume.NFS || seen[r.Pool()] {
			continue
		}
		seen[r.Pool()] = true
		if err := s.forwarder.Problem(r.Pool()); err != nil {
			list.add(volume.Degraded, "ForwardingFailed", "the NFS volumes of pool %s cannot follow a move: %v", r.Pool(), err)
		}
	}
}

// nfsServerName returns the text to put after "NFS server" in a message. For a volume that
// follows its pool, it names the pool, because a move makes the recorded address outdated.
func nfsServerName(t attach.Target) string {
	if t.Pool != "" {
		return "of pool " + t.Pool
	}
	return t.Server
}
