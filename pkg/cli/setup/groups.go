package setup

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd/nfsconf"
)

// groupsFile overrides manage-gids, which Debian enables in /etc/nfs.conf.
const groupsFile = nfsconf.File + ".d/tarn.conf"

// groupSteps offers to disable manage-gids, and returns the steps if the user agrees. It offers
// nothing if groupsFile would have no effect. The final check then names the remedy.
func (s *setup) groupSteps(ctx context.Context, settings nfsd.Settings) ([]step, error) {
	groups, _ := settings.ManagedGroups()
	if s.hasNFSFile(groupsFile) || groups.File == "" || !nfsconf.Overrides(groupsFile, groups.File) {
		return nil, nil
	}
	reason := "On this NFS server, " + nfsd.ManagedGroupsEffect + ".\n" +
		fmt.Sprintf("Without the setting, the clients of all exports can use at most 16 groups. The change stops the server for %s.\n", nfsd.GroupsPause)
	if agreed, err := s.agrees(ctx, s.FixGroups, reason, "Disable manage-gids"); !agreed || err != nil {
		return nil, err
	}
	const text = "# Written by `tarn init`, so that pods keep their additional groups.\n[mountd]\nmanage-gids=n\n"
	steps := []step{{"Set manage-gids=n in " + groupsFile + ".", func(context.Context) error { return s.writeNFSFile(groupsFile, text) }}}
	if groups.Running {
		steps = append(steps, step{fmt.Sprintf("Stop nfs-server for %s.", nfsd.GroupsPause), s.pauseNFSServer})
	}
	return steps, nil
}

// pauseNFSServer stops the server for nfsd.GroupsPause. It ignores Ctrl-C, which would leave the
// server stopped.
func (s *setup) pauseNFSServer(ctx context.Context) error {
	ctx = context.WithoutCancel(ctx)
	_, stopErr := s.output(ctx, "systemctl", "stop", "nfs-server", "nfs-mountd")
	retry.Sleep(ctx, nfsd.GroupsPause)
	_, err := s.output(ctx, "systemctl", "start", "nfs-server")
	return errors.Join(stopErr, err)
}
