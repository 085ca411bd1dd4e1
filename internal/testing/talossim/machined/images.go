package machined

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/internal/testing/talossim/world"
)

// imageLifetime is how long an unused image survives garbage collection.
const imageLifetime = time.Hour

// imageKey names an image in one containerd and namespace.
type imageKey struct {
	driver    common.ContainerDriver
	namespace common.ContainerdNamespace
	name      string
}

func keyOf(instance *common.ContainerdInstance, name string) imageKey {
	return imageKey{instance.GetDriver(), instance.GetNamespace(), name}
}

type pulledImage struct {
	name    string
	expires time.Time
}

// imageStore holds the images pulled during this boot, by name and by digest.
type imageStore struct {
	mu     sync.Mutex
	pulled map[imageKey]pulledImage
	// collected is set once the fault world.Expired has struck.
	collected bool
}

func (s *imageStore) find(key imageKey, now time.Time) (name string, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pulled[key].name, now.Before(s.pulled[key].expires)
}

func (s *imageStore) add(key imageKey, expires time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pulled == nil {
		s.pulled = map[imageKey]pulledImage{}
	}
	s.pulled[key] = pulledImage{key.name, expires}
	s.pulled[imageKey{key.driver, key.namespace, digestName(key.name)}] = s.pulled[key]
}

// collectOnce removes all images and returns true, on its first call only.
func (s *imageStore) collectOnce() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.collected {
		return false
	}
	s.pulled, s.collected = nil, true
	return true
}

// digestName replaces an image's tag with a digest.
func digestName(name string) string {
	colon := strings.LastIndex(name, ":")
	if colon < 0 || strings.Contains(name, "@") {
		return name
	}
	return fmt.Sprintf("%s@sha256:%x", name[:colon], sha256.Sum256([]byte(name)))
}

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

func (m *Machine) pull(ctx context.Context, key imageKey) error {
	if _, found := m.images.find(key, m.pace.Clock.Now()); found {
		return nil
	}
	if key.namespace == common.ContainerdNamespace_NS_UNKNOWN {
		return status.Error(codes.InvalidArgument, "invalid containerd namespace")
	}
	if key.driver == common.ContainerDriver_CRI && !m.services.isUp("cri") {
		return status.Error(codes.Unavailable, "error connecting to containerd")
	}
	image := m.image(key.name)
	if image.Fault == world.Missing {
		return status.Errorf(codes.NotFound, "error pulling image: %s: not found", key.name)
	}
	if err := m.pace.Sleep(ctx, image.PullTime); err != nil {
		return err
	}
	m.images.add(key, m.pace.Clock.Now().Add(max(m.pace.Of(imageLifetime), time.Minute)))
	return nil
}

// ImagePull always uses the on-disk containerd.
func (a *api) ImagePull(ctx context.Context, in *machine.ImagePullRequest) (*machine.ImagePullResponse, error) {
	if err := a.m.pull(ctx, imageKey{common.ContainerDriver_CRI, in.GetNamespace(), in.GetReference()}); err != nil {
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
	if err := i.m.pull(srv.Context(), keyOf(in.GetContainerd(), in.GetImageRef())); err != nil {
		return err
	}
	return srv.Send(&machine.ImageServicePullResponse{Response: &machine.ImageServicePullResponse_Name{Name: digestName(in.GetImageRef())}})
}
