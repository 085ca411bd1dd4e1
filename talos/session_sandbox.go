package talos

import (
	"context"
	"errors"
	"io"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/timestamppb"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// listedImage is an entry of either list of images.
type listedImage interface {
	GetName() string
	GetCreatedAt() *timestamppb.Timestamp
}

// SandboxImage returns the pause image that the machine's pods use, or "" if it has none. Its name depends on
// the Talos release and on the config, and a Node's status lists only the largest images.
func (s *Session) SandboxImage(ctx context.Context) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	next, err := s.listImages(ctx)
	if err != nil {
		return "", s.failed("listing its images", err)
	}
	var newest string
	var pulled time.Time
	for {
		image, err := next()
		if errors.Is(err, io.EOF) {
			return s.fact(newest), nil
		}
		if err != nil {
			return "", s.failed("listing its images", err)
		}
		if created := image.GetCreatedAt().AsTime(); isPause(image.GetName()) && created.After(pulled) {
			newest = image.GetName()
			pulled = created
		}
	}
}

// isPause also recognizes a copy, such as rancher/mirrored-pause.
func isPause(image string) bool {
	repository := imagename.Repository(image)
	return strings.HasSuffix(repository, "/pause") || strings.HasSuffix(repository, "/mirrored-pause")
}

// listImages returns a function that yields the images of pods, and then io.EOF.
func (s *Session) listImages(ctx context.Context) (func() (listedImage, error), error) {
	version, err := s.version(ctx)
	if err != nil {
		return nil, err
	}
	store := CRIImages.instance()
	if !talosrelease.AtLeast(version, "v1.13") {
		stream, err := s.machine.ImageList(ctx, &machineapi.ImageListRequest{Namespace: store.GetNamespace()})
		return func() (listedImage, error) { return stream.Recv() }, err
	}
	stream, err := machineapi.NewImageServiceClient(s.channel).List(ctx, &machineapi.ImageServiceListRequest{Containerd: store})
	return func() (listedImage, error) { return stream.Recv() }, err
}
