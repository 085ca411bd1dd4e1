package machined

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"ichor.maesh.dev/test/support/uplink"
	"ichor.maesh.dev/test/talossim/world"
)

// imageLifetime is how long an unused image survives garbage collection.
const imageLifetime = time.Hour

func (m *Machine) image(name string) world.Image { return m.cfg.World.Registry.Get(name) }

// imageRuns reports whether a Kubernetes component works with an image.
func (m *Machine) imageRuns(name string) bool {
	fault := m.image(name).Fault
	return fault != world.Missing && fault != world.NeverReady
}

// recordStart records the start of a Kubernetes component, and returns its version.
func (m *Machine) recordStart(component, image string) string {
	version := m.image(image).Version
	m.cfg.World.Versions.Record(world.Start{Cluster: clusterID(m.conf.current()), Machine: m.cfg.Name, Component: component, Version: version})
	return version
}

// pull does not ask the registry for a name that the store has. A cancelled pull starts over.
func (m *Machine) pull(ctx context.Context, key imageKey) (world.Image, error) {
	if image, found := m.images.find(key, m.pace.Clock.Now()); found {
		return image, nil
	}
	if key.namespace == common.ContainerdNamespace_NS_UNKNOWN {
		return world.Image{}, status.Error(codes.InvalidArgument, "invalid containerd namespace")
	}
	if key.driver == common.ContainerDriver_CRI && !m.services.isUp("cri") {
		return world.Image{}, status.Error(codes.Unavailable, "error connecting to containerd")
	}
	registry, _, _ := strings.Cut(key.name, "/")
	if err := uplink.Of(m.conf.current()).Reach(registry); err != nil {
		return world.Image{}, errors.New(uplink.PullUnreachable(key.name, err))
	}
	image := m.image(key.name)
	if image.Fault == world.Missing {
		return image, status.Error(codes.NotFound, uplink.PullNotFound(key.name))
	}
	if _, hasLayers := m.images.find(imageKey{key.driver, key.namespace, image.ByDigest}, m.pace.Clock.Now()); !hasLayers {
		if err := m.pace.Sleep(ctx, image.PullTime); err != nil {
			return image, err
		}
	}
	m.storeImage(key, image)
	return image, nil
}

func (m *Machine) storeImage(key imageKey, image world.Image) {
	m.images.add(key, image, m.pace.Clock.Now().Add(max(m.pace.Of(imageLifetime), time.Minute)))
}

// pullForService is the pull in the pre stage of etcd and the kubelet.
func (m *Machine) pullForService(ctx context.Context, name string) error {
	key := imageKey{common.ContainerDriver_CRI, common.ContainerdNamespace_NS_SYSTEM, name}
	if _, found := m.images.find(key, time.Time{}); found {
		return m.pace.Sleep(ctx, time.Second)
	}
	if _, err := m.pull(ctx, key); err != nil {
		return fmt.Errorf("failed to pull image %q: %s", name, status.Convert(err).Message())
	}
	return nil
}

// slowPart is how much a pull delays a step whose duration includes an ordinary pull.
func slowPart(image world.Image) time.Duration { return max(0, image.PullTime-world.DefaultPullTime) }

// pullForPod starts the kubelet's pull of a pod's image, and returns the delay that it causes.
func (m *Machine) pullForPod(name string) time.Duration {
	key, image := imageKey{common.ContainerDriver_CRI, common.ContainerdNamespace_NS_CRI, name}, m.image(name)
	if _, found := m.images.find(key, time.Time{}); found || image.Fault == world.Missing {
		return 0
	}
	m.spawn(func(ctx context.Context) { _, _ = m.pull(ctx, key) }) // It fails only when the boot ends.
	return slowPart(image)
}

// ImagePull always uses the on-disk containerd.
func (a *api) ImagePull(ctx context.Context, in *machine.ImagePullRequest) (*machine.ImagePullResponse, error) {
	if _, err := a.m.pull(ctx, imageKey{common.ContainerDriver_CRI, in.GetNamespace(), in.GetReference()}); err != nil {
		return nil, err
	}
	return &machine.ImagePullResponse{Messages: []*machine.ImagePull{{}}}, nil
}

type imageAPI struct {
	machine.UnimplementedImageServiceServer
	m *Machine
}

// Pull answers with the image's name by digest.
func (i *imageAPI) Pull(in *machine.ImageServicePullRequest, srv grpc.ServerStreamingServer[machine.ImageServicePullResponse]) error {
	image, err := i.m.pull(srv.Context(), keyOf(in.GetContainerd(), in.GetImageRef()))
	if err != nil {
		return err
	}
	return srv.Send(&machine.ImageServicePullResponse{Response: &machine.ImageServicePullResponse_Name{Name: image.ByDigest}})
}

// listImages sends each name of an image. The time of its pull is its expiry less a constant, so the order is right.
func (m *Machine) listImages(key imageKey, send func(name string, created *timestamppb.Timestamp) error) error {
	images := m.images.list(key)
	for _, name := range slices.Sorted(maps.Keys(images)) {
		if err := send(name, timestamppb.New(images[name].Expires.Add(-imageLifetime))); err != nil {
			return err
		}
	}
	return nil
}

// ImageList always uses the on-disk containerd.
func (a *api) ImageList(in *machine.ImageListRequest, srv grpc.ServerStreamingServer[machine.ImageListResponse]) error {
	return a.m.listImages(imageKey{common.ContainerDriver_CRI, in.GetNamespace(), ""}, func(name string, created *timestamppb.Timestamp) error {
		return srv.Send(&machine.ImageListResponse{Name: name, CreatedAt: created})
	})
}

// List sends the images of one containerd and namespace.
func (i *imageAPI) List(in *machine.ImageServiceListRequest, srv grpc.ServerStreamingServer[machine.ImageServiceListResponse]) error {
	return i.m.listImages(keyOf(in.GetContainerd(), ""), func(name string, created *timestamppb.Timestamp) error {
		return srv.Send(&machine.ImageServiceListResponse{Name: name, CreatedAt: created})
	})
}

// Remove deletes one name of an image.
func (i *imageAPI) Remove(_ context.Context, in *machine.ImageServiceRemoveRequest) (*emptypb.Empty, error) {
	key := keyOf(in.GetContainerd(), in.GetImageRef())
	if key.name != key.storedName() || !i.m.images.remove(key) {
		return nil, status.Errorf(codes.NotFound, "image %s not found", in.GetImageRef())
	}
	return &emptypb.Empty{}, nil
}
