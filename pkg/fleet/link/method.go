package link

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const hostService = "tarn.router.v1.Host"

// Method is the name of a call, without a slash. A router and a host can be different versions of Tarn,
// so the only allowed change to its types is a new optional field.
type Method[Request, Result any] string

// IsOwn reports whether a full gRPC name belongs to a Method.
func IsOwn(name string) bool { return strings.HasPrefix(name, "/"+hostService+"/") }

// Handle registers the handler of the method.
func (m Method[Request, Result]) Handle(s *Server, handler func(context.Context, Request) (Result, error)) {
	answer := func(ctx context.Context, data any) (any, error) {
		var request Request
		if err := json.Unmarshal(data.([]byte), &request); err != nil {
			return nil, fmt.Errorf("cannot read the request for %s: %w", m, err)
		}
		result, err := handler(ctx, request)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(result)
		return wrapperspb.Bytes(text), err
	}
	s.methods = append(s.methods, grpc.MethodDesc{
		MethodName: string(m),
		Handler: func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			var data wrapperspb.BytesValue
			if err := decode(&data); err != nil {
				return nil, err
			}
			return markAnswer(ctx, data.GetValue(), nil, answer)
		},
	})
}

// Call runs the method on a host. An error of the handler keeps only its text.
func (m Method[Request, Result]) Call(ctx context.Context, host grpc.ClientConnInterface, request Request) (result Result, err error) {
	text, err := json.Marshal(request)
	if err != nil {
		return result, err
	}
	var data wrapperspb.BytesValue
	if err := host.Invoke(ctx, "/"+hostService+"/"+string(m), wrapperspb.Bytes(text), &data); err != nil {
		if s, ok := status.FromError(err); ok {
			err = errors.New(s.Message())
		}
		return result, err
	}
	err = json.Unmarshal(data.GetValue(), &result)
	return result, err
}
