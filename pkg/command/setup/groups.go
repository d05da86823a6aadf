package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/export/nfsd/nfsconf"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// groupsFile overrides manage-gids, which Debian enables in /etc/nfs.conf.
const groupsFile = nfsconf.File + ".d/tarn.conf"

// groupSteps offers to disable manage-gids, and returns the steps if the user agrees. It offers
// nothing if groupsFile would have no effect. The final check then names the remedy.
func (s *setup) groupSteps(ctx context.Context, cfg config.Config) ([]step, error) {
	if cfg.Mode == config.Node || !cfg.Serves(volume.NFS) {
		return nil, nil
	}
	settings, err := s.nfs.Settings()
	if err != nil {
		return nil, err
	}
	groups, _ := settings.ManagedGroups()
	file := filepath.Join(s.nfs.Root, groupsFile)
	if _, err := os.Lstat(file); err == nil || groups.File == "" || !nfsconf.Overrides(groupsFile, groups.File) {
		return nil, nil
	}
	if agreed, err := s.agreesToFixGroups(ctx); !agreed || err != nil {
		return nil, err
	}
	const text = "# Written by `tarn init`, so that pods keep their additional groups.\n[mountd]\nmanage-gids=n\n"
	steps := []step{{"Set manage-gids=n in " + groupsFile + ".", func(context.Context) error {
		return errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), atomicfile.Replace(file, []byte(text), 0o644))
	}}}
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

// agreesToFixGroups asks only in a run that is interactive anyway, so that scripts never wait. The
// default is no, because the setting concerns all exports of the host.
func (s *setup) agreesToFixGroups(ctx context.Context) (bool, error) {
	if s.FixGroups != nil {
		return *s.FixGroups, nil
	}
	if interactive := s.asked || s.Terminal && s.Pool == "" && len(s.Addresses) == 0; s.Yes || !interactive {
		return false, nil
	}
	question := "On this NFS server, " + nfsd.ManagedGroupsEffect + ".\n" +
		fmt.Sprintf("Without the setting, the clients of all exports can use at most 16 groups. The change stops the server for %s.\n", nfsd.GroupsPause)
	for ; ; question = "Answer yes or no.\n" {
		if _, err := fmt.Fprint(s.out, question, "Disable manage-gids [y/N]: "); err != nil {
			return false, err
		}
		answer, err := s.readLine(ctx)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}
		if agreed, ok := input.Bool(answer); ok || answer == "" {
			return agreed, nil
		}
	}
}
