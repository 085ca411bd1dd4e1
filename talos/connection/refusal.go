package connection

import (
	"context"
	"path"

	cosiapi "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// RefusalOptions make each refusal name the role and what it asked for, because Talos says only "not
// authorized". A resource that Talos has redacted counts as refused, because its values are not the machine's.
func RefusalOptions(role string) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			err := invoke(ctx, method, req, reply, cc, opts...)
			return access{role, method, req}.check(reply, err)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			if err != nil {
				return nil, err
			}
			return &checkedStream{stream, access{role: role, method: method}}, nil
		}),
	}
}

// ErrRedacted is in the chain of the error for a resource that exists, and has redacted values.
var ErrRedacted = status.Error(codes.PermissionDenied, "Talos has redacted it")

// access is one call by one role.
type access struct {
	role, method string
	request      any
}

func (a access) check(reply any, err error) error {
	if err == nil && isRedacted(reply) {
		err = ErrRedacted
	}
	if status.Code(err) != codes.PermissionDenied {
		return err
	}
	what := "call " + path.Base(a.method)
	if read, isRead := a.request.(interface{ GetType() string }); isRead {
		what = "read " + read.GetType()
	}
	return &refusal{a.role + " cannot " + what + ": " + status.Convert(err).Message(), err}
}

func isRedacted(reply any) bool {
	read, isRead := reply.(interface{ GetResource() *cosiapi.Resource })
	return isRead && read.GetResource().GetMetadata().GetAnnotations()[constants.AnnotationRedacted] != ""
}

type refusal struct {
	message string
	cause   error
}

func (r *refusal) Error() string              { return r.message }
func (r *refusal) Unwrap() error              { return r.cause }
func (r *refusal) GRPCStatus() *status.Status { return status.New(codes.PermissionDenied, r.message) }

type checkedStream struct {
	grpc.ClientStream
	access access
}

func (s *checkedStream) SendMsg(request any) error {
	s.access.request = request
	return s.ClientStream.SendMsg(request)
}

func (s *checkedStream) RecvMsg(reply any) error {
	err := s.ClientStream.RecvMsg(reply)
	return s.access.check(reply, err)
}
