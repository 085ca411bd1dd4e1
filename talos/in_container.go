package talos

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
	"github.com/siderolabs/talos/pkg/machinery/config"
	runtimeconfig "github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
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

// WithInstallOf returns the config with the install settings of another. A fleet must declare such
// settings, but they have no effect in a container, so they are not compared there.
func (r *Rendered) WithInstallOf(other config.Provider) (*Rendered, error) {
	source := &draft{other.Clone().Documents()}
	edited, err := rewrite(r.Config, func(d *draft) error {
		if source.main() == nil || source.main().MachineConfig == nil {
			return errors.New("the config has no machine section")
		}
		d.main().MachineConfig.MachineInstall = source.main().MachineConfig.MachineInstall
		d.remove(runtimeconfig.UnattendedInstallConfigKind)
		if install := documentOf[*runtimeconfig.UnattendedInstallConfigV1Alpha1](source); install != nil {
			d.documents = append(d.documents, install)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	result := *r
	// These values were read from a machine, so they are not known to be public.
	if r.plain == nil {
		result.plain = func() (config.Provider, error) { return r.Config, nil }
	}
	result.Config = edited.Config
	result.Bytes = edited.Bytes
	result.Digest = edited.Digest
	return &result, nil
}
