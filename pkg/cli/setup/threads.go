package setup

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd/nfsconf"
)

const threadsFile = nfsconf.File + ".d/tarn-threads.conf"

// threadSteps offers more threads for the NFS server, and returns the step if the user agrees.
func (s *setup) threadSteps(ctx context.Context, settings nfsd.Settings) ([]step, error) {
	if !settings.NeedsMoreThreads() || s.hasNFSFile(threadsFile) {
		return nil, nil
	}
	const reason = "The NFS server has few threads, which limits parallel writes. The change interrupts no client.\n"
	if agreed, err := s.agrees(ctx, s.RaiseThreads, reason, fmt.Sprintf("Use %d threads", nfsd.AdvisedThreads)); !agreed || err != nil {
		return nil, err
	}
	text := fmt.Sprintf("# Written by `tarn init`, so that more pods can write at once.\n[nfsd]\nthreads=%d\n", nfsd.AdvisedThreads)
	return []step{{fmt.Sprintf("Set threads=%d in %s.", nfsd.AdvisedThreads, threadsFile), func(context.Context) error {
		return errors.Join(s.writeNFSFile(threadsFile, text), s.nfs.SetThreads(nfsd.AdvisedThreads))
	}}}, nil
}
