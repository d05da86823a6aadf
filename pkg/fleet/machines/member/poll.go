package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
	"github.com/tarn-csi/tarn/pkg/fleet/link"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	pollInterval = 15 * time.Second
	pollTimeout  = 10 * time.Second
	// maxSilence lets the only host reboot without a problem on each node.
	maxSilence = 5 * time.Minute
)

// Poll fetches the roster from the hosts' directories until ctx ends. It serves a node or a router that
// has joined by token, because such a machine has no port that a holder could call.
func (s *Settings) Poll(ctx context.Context, log logrus.FieldLogger, options ...grpc.DialOption) {
	var once op.LogOnce
	answered := time.Now()
	op.Every(ctx, pollInterval, func() bool {
		errs := make([]error, len(s.Running.Hosts))
		var all sync.WaitGroup
		for i, h := range s.Running.Hosts {
			all.Go(func() { errs[i] = s.Identity.fetch(ctx, h.Directory(), options) })
		}
		all.Wait()
		err := errors.Join(errs...)
		var problem error
		if slices.Contains(errs, nil) {
			answered = time.Now()
			if err = s.Apply(); err != nil {
				problem = fmt.Errorf("%s keeps its previous settings: %w", s.Identity.Subject().Name, err)
			}
		} else if time.Since(answered) > maxSilence {
			problem = s.explainSilence(answered)
		}
		s.problem.Store(&problem)
		if once.IsNewError("poll", err) && ctx.Err() == nil {
			log.WithError(err).Warn("cannot update the shared settings; the previous ones stay in use")
		}
		return true
	})
}

// Problem returns the reason why Poll or the key service cannot keep this machine current, or nil.
func (s *Settings) Problem() error {
	if s.Identity.isRefusingCA.Load() {
		return errReplacedCA
	}
	if err := s.problem.Load(); err != nil {
		return *err
	}
	return nil
}

// explainSilence names all causes, because a TLS client does not learn why a server has refused it.
func (s *Settings) explainSilence(since time.Time) error {
	var addresses []string
	for _, h := range s.Running.Hosts {
		addresses = append(addresses, h.Directory())
	}
	own := s.Identity.Subject()
	return fmt.Errorf("%[1]s has reached no storage host at %[2]s since %[3]s: start the hosts; if they have new addresses or a new CA, or %[1]s was removed or replaced, "+
		"run `tarn machines invite %[1]s --role %[4]s --at ADDRESS` on the CA's holder, and `tarn join` here", own.Name, volume.ShortList(addresses), since.UTC().Format(time.RFC3339), own.Role)
}

func (id *Identity) fetch(ctx context.Context, directory string, options []grpc.DialOption) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	conn, err := link.Dial(directory, id.tls.Client(directory), options...)
	if err != nil {
		return err
	}
	var answer wrapperspb.BytesValue
	var roster machines.Roster
	err = conn.Invoke(ctx, "/"+wire.StatusService+"/"+wire.RosterMethod, &emptypb.Empty{}, &answer)
	if err := cmp.Or(err, conn.Close(), json.Unmarshal(answer.GetValue(), &roster)); err != nil {
		return err
	}
	return id.Merge(roster)
}
