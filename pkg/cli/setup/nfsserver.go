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
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// nfsServerSteps offers the changes to the host's NFS server, and returns the accepted ones.
func (s *setup) nfsServerSteps(ctx context.Context, cfg config.Config) ([]step, error) {
	if cfg.Mode == config.Node || cfg.LocalOnly || !cfg.Serves(volume.NFS) {
		return nil, nil
	}
	settings, err := s.nfs.Settings()
	if err != nil {
		return nil, err
	}
	groups, err := s.groupSteps(ctx, settings)
	if err != nil {
		return nil, err
	}
	threads, err := s.threadSteps(ctx, settings)
	return append(groups, threads...), err
}

func (s *setup) hasNFSFile(name string) bool {
	_, err := os.Lstat(filepath.Join(s.nfs.Root, name))
	return err == nil
}

func (s *setup) writeNFSFile(name, text string) error {
	file := filepath.Join(s.nfs.Root, name)
	return errors.Join(atomicfile.MkdirAll(filepath.Dir(file), 0o755), atomicfile.Replace(file, []byte(text), 0o644))
}

// agrees returns the flag if it is set. Otherwise it asks, but only in a run that is interactive
// anyway, so that scripts never wait. The default is no, because the change concerns all exports
// of the host.
func (s *setup) agrees(ctx context.Context, flag *bool, reason, change string) (bool, error) {
	if flag != nil {
		return *flag, nil
	}
	if interactive := s.asked || s.Terminal && s.Pool == "" && len(s.Addresses) == 0; s.Yes || !interactive {
		return false, nil
	}
	for ; ; reason = "Answer yes or no.\n" {
		if _, err := fmt.Fprint(s.out, reason, change, " [y/N]: "); err != nil {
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
