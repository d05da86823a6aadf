package node

import (
	"context"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

// statsTimeout limits a query that has no deadline.
const statsTimeout = time.Minute

// Stats holds the size of a block volume or the usage of a filesystem.
type Stats struct {
	Block bool
	// SizeBytes is set for a block volume.
	SizeBytes int64
	// Usage is set for a filesystem.
	Usage Usage
}

// Stats returns the size or usage of the volume staged or published at path. It takes no
// lock and changes nothing. It returns when ctx ends, even if the server hangs.
//
// It returns fault.NotFound if the volume is not at path. It returns fault.Unavailable if
// the filesystem fails, the disk is gone, or too many queries of the volume are stuck.
func (s *Service) Stats(ctx context.Context, volumeID, path string) (Stats, error) {
	if err := checkVolumePath(volumeID, path); err != nil {
		return Stats{}, err
	}
	query := s.operations.Runner(op.Spec{What: "NodeGetVolumeStats", Group: queryGroup(s.volumeServer(volumeID)), Subject: volumeID, Timeout: statsTimeout})
	return op.Get(ctx, query, func(ctx context.Context) (Stats, error) { return s.stats(ctx, volumeID, path) })
}

// queryGroup returns the operation group for queries to a server. Queries have their own
// group, so that stuck queries cannot block staging and unstaging.
func queryGroup(server string) string { return "queries to " + server }

func (s *Service) stats(ctx context.Context, volumeID, path string) (Stats, error) {
	p, err := s.findMountedVolume(ctx, volumeID, path)
	if err != nil {
		return Stats{}, err
	}
	if p.record.IsBlock() {
		d, err := s.attachedDisk(ctx, p)
		if err != nil {
			return Stats{}, err
		}
		size, err := s.filesystems.SizeBytes(d.Path)
		return Stats{Block: true, SizeBytes: size}, err
	}
	u, err := s.usage(ctx, p)
	return Stats{Usage: u}, err
}

// usage returns the filesystem usage of a mounted volume. After the query, it checks that
// the volume is still mounted. If the volume was unmounted in the meantime, the query may
// have measured the node's own disk instead.
func (s *Service) usage(ctx context.Context, p *mountedVolume) (Usage, error) {
	u, err := s.host.Usage(ctx, p.mount.Target)
	if err != nil {
		return Usage{}, err
	}
	mounts, err := s.mounter.At(ctx, p.mount.Target)
	if err != nil {
		return Usage{}, err
	}
	if len(mounts) == 0 || mounts[len(mounts)-1].ID != p.mount.ID {
		return Usage{}, fault.New(fault.NotFound, "volume %s is no longer mounted at %s", p.record.VolumeID, p.mount.Target)
	}
	return u, nil
}
