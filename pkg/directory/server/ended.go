package server

import (
	"context"
	"encoding/json"

	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/directory/wire"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func (s *Server) endedHandler() grpc.MethodHandler {
	return func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		if s.HasEnded == nil {
			return nil, status.Error(codes.Unimplemented, "the host does not report ended publications")
		}
		var request wrapperspb.BytesValue
		if err := decode(&request); err != nil {
			return nil, err
		}
		var accesses []volume.Access
		if err := json.Unmarshal(request.GetValue(), &accesses); err != nil || len(accesses) > wire.MaxAccesses {
			return nil, status.Errorf(codes.InvalidArgument, "the request must be a JSON list of at most %d publications", wire.MaxAccesses)
		}
		data, err := json.Marshal(s.endedAmong(ctx, accesses))
		return wrapperspb.Bytes(data), err
	}
}

// endedAmong omits an access whose volume cannot be read, so that one such volume delays no other.
func (s *Server) endedAmong(ctx context.Context, accesses []volume.Access) (ended []volume.Access) {
	for _, access := range accesses {
		if ctx.Err() != nil {
			break
		}
		if hasEnded, err := s.HasEnded(ctx, access); err != nil {
			s.warnings.print("cannot read a publication for a node", logrus.Fields{"volume": volume.Printable(access.VolumeID), logrus.ErrorKey: err})
		} else if hasEnded {
			ended = append(ended, access)
		}
	}
	return ended
}
