package link

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"time"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/recovery"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// This file carries the calls of package admin. Unlike a Method, such a call reports its progress, and its errors
// keep their kind. Each is a gRPC stream whose messages are pieces of the response.

const (
	commandService = "tarn.router.v1.Commands"
	pieceBytes     = 256 << 10
)

var errStalled = errors.New("the command has stopped reading")

// HandleCommands serves all methods of commands, whose names must have no slash. Running calls end with ctx.
func (s *Server) HandleCommands(ctx context.Context, commands *admin.Server) {
	service := &grpc.ServiceDesc{ServiceName: commandService}
	for name, handler := range commands.Handlers() {
		service.Streams = append(service.Streams, grpc.StreamDesc{
			StreamName: name, ServerStreams: true,
			Handler: func(_ any, stream grpc.ServerStream) error { return answerCommand(ctx, stream, handler) },
		})
	}
	s.RegisterService(service, nil)
}

// answerCommand runs the handler in its own goroutine, because only the return of this function can end a SendMsg
// that waits for a stalled command. The handler may hold a lock meanwhile.
func answerCommand(serving context.Context, stream grpc.ServerStream, handler admin.Handler) error {
	var request wrapperspb.BytesValue
	if err := stream.RecvMsg(&request); err != nil {
		return err
	}
	ctx, abort := context.WithCancelCause(serving)
	defer abort(nil)
	write := func(v any) error {
		text, err := json.Marshal(v)
		for rest := bytes.NewBuffer(text); err == nil && rest.Len() > 0; {
			stall := time.AfterFunc(admin.IOTimeout, func() { abort(errStalled) })
			err = stream.SendMsg(wrapperspb.Bytes(rest.Next(pieceBytes)))
			stall.Stop()
		}
		return err
	}
	ended := make(chan error, 1)
	go func() {
		ended <- recovery.StreamServerInterceptor()(nil, stream, nil, func(any, grpc.ServerStream) error {
			handler(stream.Context(), bytes.NewReader(request.GetValue()), write)
			return nil
		})
	}()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return status.Errorf(codes.Unavailable, "the host has ended the call: %v", context.Cause(ctx))
	}
}

// Commands returns the transport to a host's HandleCommands.
func Commands(host grpc.ClientConnInterface) admin.Transport {
	return func(ctx context.Context, method string, request []byte) (io.ReadCloser, error) {
		ctx, cancel := context.WithCancel(ctx)
		stream, err := host.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+commandService+"/"+method)
		r := &response{stream: stream, cancel: cancel}
		if err == nil {
			err = stream.SendMsg(wrapperspb.Bytes(request))
		}
		if err == nil {
			err = r.receive()
		}
		if err == nil {
			return r, nil
		}
		if cancel(); status.Code(err) == codes.Unimplemented {
			return nil, fault.New(fault.Precondition, "%w %s", admin.ErrNotOffered, method)
		}
		return nil, fault.New(fault.Unavailable, "%s", explain(err))
	}
}

// response joins the pieces that a host sends.
type response struct {
	stream grpc.ClientStream
	cancel context.CancelFunc
	unread bytes.Reader
}

func (r *response) receive() error {
	var piece wrapperspb.BytesValue
	err := r.stream.RecvMsg(&piece)
	r.unread.Reset(piece.GetValue())
	return err
}

func (r *response) Read(p []byte) (int, error) {
	for r.unread.Len() == 0 {
		if err := r.receive(); err != nil {
			return 0, errors.New(status.Convert(err).Message())
		}
	}
	return r.unread.Read(p)
}

func (r *response) Close() error {
	r.cancel()
	return nil
}
