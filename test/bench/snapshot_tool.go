package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// snapshotTool takes and destroys snapshots of all volumes, as sanoid and zrepl do.
type snapshotTool struct {
	parent  string
	volumes int
	// names holds the snapshots that each volume has, oldest first.
	names []string
}

// fill takes snapshots until the volumes have the given number in all.
func (s *snapshotTool) fill(ctx context.Context, total int) error {
	out, err := realhost.Output("zfs", "list", "-H", "-o", "name", "-t", "snapshot", s.parent+"/"+idleVolume(0))
	for full := range strings.FieldsSeq(out) {
		_, name, _ := strings.Cut(full, "@")
		s.names = append(s.names, name)
	}
	for err == nil && len(s.names)*s.volumes < total {
		err = s.take(ctx)
	}
	return err
}

func (s *snapshotTool) take(ctx context.Context) error {
	name, args := fmt.Sprintf("auto-%d", time.Now().UnixNano()), []string{"snapshot"}
	for i := range s.volumes {
		args = append(args, s.parent+"/"+idleVolume(i)+"@"+name)
	}
	s.names = append(s.names, name)
	return zfs(ctx, args...)
}

func (s *snapshotTool) destroyOldest(ctx context.Context) error {
	oldest := s.names[0]
	s.names = s.names[1:]
	return zfs(ctx, "destroy", "-r", s.parent+"@"+oldest)
}
