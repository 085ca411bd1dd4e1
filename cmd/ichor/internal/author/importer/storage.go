package importer

import (
	"context"
	"net"
	"time"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/rule/storage/live"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// storageTimeout is short, because an import needs no route to the Kubernetes API.
const storageTimeout = 10 * time.Second

// findStorage declares a gate for each storage system that the cluster runs.
func (s *Source) findStorage(ctx context.Context) {
	var servers []string
	for _, node := range s.Nodes {
		if node.role() == schema.RoleControlPlane {
			servers = append(servers, net.JoinHostPort(node.host(), "6443"))
		}
	}
	s.useSystems(readSystems(ctx, s.Bundle, servers))
}

func (s *Source) useSystems(systems *live.Systems, err error) {
	if err != nil {
		s.Notef("the Kubernetes API cannot be read, so no storage gate is declared; if the cluster runs Longhorn or Ceph, see docs/rollouts.md#storage")
		return
	}
	s.Storage = systems.Gates()
	if s.Storage != nil {
		s.Notef("spec.rollout.storage makes each reboot wait until Longhorn or Ceph is healthy; if yours is always degraded, see docs/rollouts.md#storage")
	}
}

func readSystems(ctx context.Context, bundle *talos.Bundle, servers []string) (*live.Systems, error) {
	client, err := reconcile.OpenKubernetes(time.Now)(bundle, servers)
	if err != nil {
		return nil, err
	}
	nodeproxy.Bind(ctx, client)
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	return live.FindSystems(ctx, client.(live.API))
}
