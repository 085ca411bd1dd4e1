package talos

import (
	"context"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/fact"
)

// apiServerContainer is the name of the container in which Talos's static pod runs the Kubernetes API server, criRunning the state of one that runs.
const (
	apiServerContainer = "kube-apiserver"
	criRunning         = "CONTAINER_RUNNING"
	criExited          = "CONTAINER_EXITED"
)

// APIServer reports whether the container runtime is running a Kubernetes API server. It requires
// [RoleReader].
func (s *Session) APIServer(ctx context.Context) (fact.Fact, error) {
	const doing = "listing its containers"
	if err := s.configuredOnly(); err != nil {
		return fact.Unknown, s.failed(doing, err)
	}
	containers, err := s.containers(ctx)
	if err != nil {
		return fact.Unknown, s.failed(doing, err)
	}
	return apiServerAmong(containers), nil
}

// containers lists the Kubernetes containers and their sandboxes.
func (s *Session) containers(ctx context.Context) ([]*machineapi.ContainerInfo, error) {
	reply, err := s.machine.Containers(ctx, &machineapi.ContainersRequest{Namespace: constants.K8sContainerdNamespace, Driver: common.ContainerDriver_CRI})
	one, err := single(reply.GetMessages(), err)
	return one.GetContainers(), err
}

// apiServerAmong looks for a running API server. A pod's sandbox is listed beside its containers, under the pod's name.
func apiServerAmong(containers []*machineapi.ContainerInfo) fact.Fact {
	for _, c := range containers {
		if c.GetName() == apiServerContainer && c.GetStatus() == criRunning {
			return fact.Yes
		}
	}
	return fact.No
}
