package machined

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

const (
	// logLines is how many lines of a log are kept. Talos keeps about 1 MiB.
	logLines = 4096
	// logChunk is the most that one message holds. As in Talos, a message can end within a line.
	logChunk = 1024
	// criLine is where the container runtime splits a long line into partial records.
	criLine = 16 << 10

	kernelLog = "kernel"
)

var errNotInMaintenance = status.Error(codes.Unimplemented, "API is not implemented in maintenance mode")

// logStore holds the logs of one boot. The zero value is empty.
type logStore struct {
	mu   sync.Mutex
	logs map[string]logBuffer
	// grown is closed by the next write.
	grown chan struct{}
}

type logBuffer struct {
	lines   []string
	dropped int
}

func (s *logStore) write(id, line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs == nil {
		s.logs = map[string]logBuffer{}
	}
	log := s.logs[id]
	over := max(0, len(log.lines)+1-logLines)
	s.logs[id] = logBuffer{append(log.lines[over:], line+"\n"), log.dropped + over}
	if s.grown != nil {
		close(s.grown)
		s.grown = nil
	}
}

// since returns a log from line number from on, the number of its next line, and a channel that is
// closed when any log grows.
func (s *logStore) since(id string, from int) (lines []string, next int, grown <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.grown == nil {
		s.grown = make(chan struct{})
	}
	log := s.logs[id]
	return slices.Clone(log.lines[max(0, from-log.dropped):]), log.dropped + len(log.lines), s.grown
}

// registered lists the logs that Logs serves in the system namespace.
func (s *logStore) registered() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.logs)), func(id string) bool {
		return id == kernelLog || slices.Contains(staticPodNames(), id)
	})
}

// stream sends first and the stored lines, of which a negative tail keeps all, and 0 none.
func (s *logStore) stream(ctx context.Context, id string, first []string, tail int, follow bool, send func([]string) error) error {
	lines, next, grown := s.since(id, 0)
	if lines = append(first, lines...); tail >= 0 {
		lines = lines[max(0, len(lines)-tail):]
	}
	for {
		if err := send(lines); err != nil || !follow {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-grown:
			lines, next, grown = s.since(id, next)
		}
	}
}

// WriteLog appends a line to the log of a service or static pod, or to "kernel".
func (m *Machine) WriteLog(id, line string) {
	now := m.pace.Clock.Now().UTC()
	switch {
	case id == kernelLog:
		m.logs.write(id, fmt.Sprintf("user: warning: [%s]: %s", now.Format(time.RFC3339Nano), line))
	case slices.Contains(staticPodNames(), id):
		for ; len(line) > criLine; line = line[criLine:] {
			m.logs.write(id, criRecord(now, "P", line[:criLine]))
		}
		m.logs.write(id, criRecord(now, "F", line))
	default:
		m.logs.write(id, now.Format(time.RFC3339)+" "+line)
	}
}

func criRecord(at time.Time, tag, text string) string {
	return at.UTC().Format(time.RFC3339Nano) + " stderr " + tag + " " + text
}

func (m *Machine) logBoot() {
	m.WriteLog(kernelLog, "Linux version 6.18.0-talos (simulated)")
	m.WriteLog(kernelLog, "Kernel command line: talos.platform="+m.platform())
	m.WriteLog("controller-runtime", "controller runtime started")
}

// logState records a state change where Talos does, which is not the service's own log. That one
// exists only once the process has started.
func (s *service) logState(state, message string) {
	line := fmt.Sprintf("service[%s](%s): %s", s.def.id, state, message)
	s.m.WriteLog("machined", line)
	s.m.WriteLog(kernelLog, "[talos] "+line)
	if state == stateRunning {
		s.m.WriteLog(s.def.id, "starting "+s.def.id)
	}
}

func (a *api) Logs(in *machine.LogsRequest, srv grpc.ServerStreamingServer[common.Data]) (err error) {
	id, first := in.GetId(), []string(nil)
	switch {
	case a.m.legacyMaintenance():
		return errNotInMaintenance
	case in.GetNamespace() != constants.SystemContainerdNamespace && id != "kubelet":
		if id, first, err = a.m.containerLog(id); err != nil {
			return err
		}
	case !slices.Contains(a.m.logs.registered(), id):
		return fmt.Errorf("log %q was not registered", id)
	}
	return a.m.logs.stream(srv.Context(), id, first, int(in.GetTailLines()), in.GetFollow(), func(lines []string) error {
		for chunk := range slices.Chunk([]byte(strings.Join(lines, "")), logChunk) {
			if err := srv.Send(&common.Data{Bytes: chunk}); err != nil {
				return err
			}
		}
		return nil
	})
}

// containerLog returns a container's name and its own output. The log of an exited container
// outlasts its listing, so that a restart between two calls is harmless. That of a replaced pod is gone.
func (m *Machine) containerLog(id string) (name string, lines []string, err error) {
	for _, name := range staticPodNames() {
		run := m.pods.pod(name)
		rest, named := strings.CutPrefix(id, "kube-system/"+name+"-"+m.hostname()+":"+name)
		restart, uid, _ := strings.Cut(strings.TrimPrefix(rest, ":"), "-")
		if run == nil || !named || !strings.HasPrefix(run.uid, uid) {
			continue
		}
		c := run.container(m.pace.Clock.Now())
		if !c.created {
			break
		}
		lines = []string{criRecord(run.admitted, "F", "Starting "+run.spec.image+"\n")}
		if run.spec.crashes && (!c.running || restart != fmt.Sprint(c.restarts)) {
			lines = append(lines, criRecord(run.admitted, "F", "Error: "+run.spec.cause+"\n"))
		}
		return name, lines, nil
	}
	return "", nil, fmt.Errorf("container %q not found", id)
}

func (a *api) LogsContainers(context.Context, *emptypb.Empty) (*machine.LogsContainersResponse, error) {
	if a.m.legacyMaintenance() {
		return nil, errNotInMaintenance
	}
	return &machine.LogsContainersResponse{Messages: []*machine.LogsContainer{{Ids: a.m.logs.registered()}}}, nil
}

// Dmesg sends one message per record. Its tail is a flag that skips all existing records.
func (a *api) Dmesg(in *machine.DmesgRequest, srv grpc.ServerStreamingServer[common.Data]) error {
	if a.m.legacyMaintenance() {
		return errNotInMaintenance
	}
	tail := -1
	if in.GetTail() {
		tail = 0
	}
	return a.m.logs.stream(srv.Context(), kernelLog, nil, tail, in.GetFollow(), func(lines []string) error {
		for _, line := range lines {
			if err := srv.Send(&common.Data{Bytes: []byte(line)}); err != nil {
				return err
			}
		}
		return nil
	})
}
