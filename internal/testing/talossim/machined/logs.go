package machined

import (
	"fmt"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
)

// logLines is how many lines of a service's log are kept. Talos keeps about 1 MiB.
const logLines = 256

// write appends a line to the service's log.
func (s *service) write(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log = append(s.log[max(0, len(s.log)+1-logLines):], s.m.pace.Clock.Now().Format(time.RFC3339)+" "+line)
}

// Logs serves a service's state changes and, for a process that exits, the cause, which Talos shows
// nowhere else. A followed log does not grow.
func (a *api) Logs(in *machine.LogsRequest, srv grpc.ServerStreamingServer[common.Data]) error {
	read := a.m.serviceLog
	if in.GetNamespace() == constants.K8sContainerdNamespace && in.GetId() != "kubelet" {
		read = a.m.containerLog
	}
	lines, err := read(in.GetId())
	if err != nil {
		return err
	}
	if tail := int(in.GetTailLines()); tail > 0 {
		lines = lines[max(0, len(lines)-tail):]
	}
	if err := sendChunks(strings.NewReader(strings.Join(append(lines, ""), "\n")), srv); err != nil || !in.GetFollow() {
		return err
	}
	<-srv.Context().Done()
	return srv.Context().Err()
}

func (m *Machine) serviceLog(id string) ([]string, error) {
	s := m.services.get(id)
	if s == nil {
		return nil, fmt.Errorf("log %q was not registered", id)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.log...), nil
}

// containerLog takes an ID as Containers lists it.
func (m *Machine) containerLog(id string) ([]string, error) {
	for _, name := range staticPodNames() {
		run := m.pods.pod(name)
		if run == nil || !strings.HasPrefix(id, "kube-system/"+name+"-"+m.hostname()+":"+name) || !run.container(m.pace.Clock.Now()).created {
			continue
		}
		if run.spec.crashes {
			return []string{"Error: " + run.spec.cause}, nil
		}
		return []string{"Starting " + run.spec.image}, nil
	}
	return nil, fmt.Errorf("container %q not found", id)
}
