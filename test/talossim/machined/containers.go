package machined

import (
	"context"
	"errors"
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Containers lists the static pods as the runtime knows them, without the lag of their statuses.
// The kubelet keeps one exited container per pod.
func (a *api) Containers(_ context.Context, in *machine.ContainersRequest) (*machine.ContainersResponse, error) {
	cri := in.GetDriver() == common.ContainerDriver_CRI
	switch {
	case in.GetNamespace() == "":
		return nil, status.Error(codes.InvalidArgument, "namespace can't be empty")
	case cri && in.GetNamespace() != constants.K8sContainerdNamespace:
		return nil, errors.New("CRI inspector is supported only for K8s namespace")
	}
	list := &machine.Container{}
	for _, name := range staticPodNames() {
		run := a.m.pods.pod(name)
		if !cri || run == nil {
			continue
		}
		pod := "kube-system/" + name + "-" + a.m.hostname()
		add := func(restart int32, state string) {
			id := fmt.Sprintf("%d-%s", restart, run.uid)
			list.Containers = append(list.Containers, &machine.ContainerInfo{
				Namespace: in.GetNamespace(), Id: pod + ":" + name + ":" + id[:12], InternalId: id, PodId: pod, Name: name, Image: run.spec.image, Status: state,
			})
		}
		list.Containers = append(list.Containers, &machine.ContainerInfo{
			Namespace: in.GetNamespace(), Id: pod, InternalId: run.uid, Uid: run.uid, PodId: pod, Name: pod, Status: "SANDBOX_READY",
		})
		switch c := run.container(a.m.pace.Clock.Now()); {
		case c.running && c.restarts > 0:
			add(c.restarts-1, "CONTAINER_EXITED")
			fallthrough
		case c.running:
			add(c.restarts, "CONTAINER_RUNNING")
		case c.created:
			add(c.restarts, "CONTAINER_EXITED")
		}
	}
	return &machine.ContainersResponse{Messages: []*machine.Container{list}}, nil
}
