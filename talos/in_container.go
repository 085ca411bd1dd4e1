package talos

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

var errInContainer = errors.New("it runs in a container, which has no system UUID and cannot be installed or managed")

// nodeIdentitySpace is the namespace of derived UUIDs. Fleets store those, so it must never change.
var nodeIdentitySpace = uuid.NewSHA1(uuid.NameSpaceDNS, []byte("node-identity.ichor.maesh.dev"))

// whyNoSystemInformation tells a container, which never has any, from a machine that is still booting.
func (s *Session) whyNoSystemInformation(ctx context.Context) error {
	_, platform, err := s.versionAndPlatform(ctx)
	if err == nil && platform == "" && s.maintenance {
		platform, err = s.bootedPlatform(ctx)
	}
	if err == nil && platform == imagename.Container {
		return errInContainer
	}
	return errMissing
}

// readIdentity reads the system UUID, or derives one for a container. Only observations have a derived
// UUID: [Session.UUID], which guards the calls that change a machine, fails in a container.
func (s *Session) readIdentity(ctx context.Context) (func(*Observation), error) {
	id, err := s.uuid(ctx)
	if !errors.Is(err, errInContainer) {
		return func(o *Observation) { o.UUID = id }, err
	}
	if s.maintenance { // Without a UUID, it gets no approval and no config.
		return nil, err
	}
	// Talos generates the identity once and keeps it in STATE, which is a volume of the container.
	identity, err := get[*cluster.Identity](ctx, s.state, cluster.NamespaceName, cluster.IdentityType, cluster.LocalIdentity)
	if err != nil {
		return nil, fmt.Errorf("the container's node identity: %w", err)
	}
	if identity.TypedSpec().NodeID == "" {
		return nil, errors.New("the container's node identity is empty")
	}
	return func(o *Observation) {
		o.InContainer = true
		o.UUID = uuid.NewSHA1(nodeIdentitySpace, []byte(identity.TypedSpec().NodeID)).String()
	}, nil
}

// behindPublishedPort reports whether a container is reached at an address of its host. The other ports
// there are not the container's: 6443 may be that of Docker Desktop's own Kubernetes.
func (l *look) behindPublishedPort() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.observation.InContainer && !slices.Contains(l.observation.Addresses, l.target.Host())
}
