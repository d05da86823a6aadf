package member

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/directory/wire"
	"github.com/tarn-csi/tarn/pkg/machines"
	"github.com/tarn-csi/tarn/pkg/router/link"
)

const (
	pollInterval = 15 * time.Second
	pollTimeout  = 10 * time.Second
)

// Poll fetches the roster from the hosts' directories until ctx ends. It serves a node or a router that
// has joined by token, because such a machine has no port that a holder could call.
func (s *Settings) Poll(ctx context.Context, log logrus.FieldLogger, options ...grpc.DialOption) {
	var once op.LogOnce
	op.Every(ctx, pollInterval, func() bool {
		errs := make([]error, len(s.Running.Hosts))
		var all sync.WaitGroup
		for i, h := range s.Running.Hosts {
			all.Go(func() { errs[i] = s.Identity.fetch(ctx, h.Directory(), options) })
		}
		all.Wait()
		err := errors.Join(errs...)
		if slices.Contains(errs, nil) {
			err = s.Apply()
		}
		if once.IsNewError("poll", err) && ctx.Err() == nil {
			log.WithError(err).Warn("cannot update the shared settings; the previous ones stay in use")
		}
		return true
	})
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
