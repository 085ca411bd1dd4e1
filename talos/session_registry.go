package talos

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// missingTag is a tag that no image has. Talos asks no registry for an image that it has already.
const missingTag = "ichor-connection-test"

// CheckRegistry has the machine ask the registry of an image for a tag that does not exist, so that
// nothing is stored. It returns why the registry does not answer, or "". An error means that the
// result is unknown. The context needs a deadline, because Talos before 1.14 retries for minutes.
//
// The problem names no host, which may come from an encrypted patch.
func (s *Session) CheckRegistry(ctx context.Context, image string) (problem string, err error) {
	_, err = s.pull(ctx, SystemImages.instance(), imagename.Repository(image)+":"+missingTag)
	if status.Code(err) == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded) {
		return "the registry of its kubelet's image does not answer, or the lookup of its name fails", nil
	}
	if err == nil || status.Code(err) == codes.NotFound {
		return "", nil
	}
	answer, fromTalos := status.FromError(err)
	if !fromTalos || answer.Code() != codes.Unknown { // Talos gives a failed pull no code of its own.
		return "", s.failed("checking its registry", err)
	}
	switch text := answer.Message(); {
	case failedLookup(text):
		return "the lookup of the registry of its kubelet's image fails", nil
	case strings.Contains(text, "failed to do request"), strings.Contains(text, "dial "):
		return "it cannot connect to the registry of its kubelet's image", nil
	}
	return "", nil // Some registries refuse a request for a missing tag.
}

// failedLookup recognizes the text of Go's net.DNSError.
func failedLookup(text string) bool { return strings.Contains(text, "lookup ") }
