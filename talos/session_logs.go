package talos

import (
	"bufio"
	"context"
	"errors"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/protobuf/types/known/emptypb"

	"ichor.maesh.dev/internal/secret/cleartext"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/printable"
)

// KernelLog is the name of the kernel's log, which also has the messages of Talos itself.
const KernelLog = "kernel"

// maxLogLine bounds a line. A longer one is omitted, because cutting it could expose part of a secret.
const maxLogLine = 64 << 10

const omittedLine = "(a line longer than 64 KiB is omitted)"

// LogRequest selects a log.
type LogRequest struct {
	// Service is a Talos service or KernelLog. It is ignored if Container, a [Container.ID], is set.
	Service, Container string
	// Tail is the number of existing lines to return; all if it is negative.
	Tail   int
	Follow bool
	// Limit is the most bytes to read.
	Limit int64
}

// Log calls line for each line of a log, redacted and safe for a terminal. It returns
// [ErrStreamLimit] at the limit. It requires [RoleReader].
func (s *Session) Log(ctx context.Context, r LogRequest, line func(string)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if r.Container == "" && r.Service == KernelLog {
		return s.streamFailed("reading the kernel log", s.kernelLog(ctx, r, line))
	}
	request := &machineapi.LogsRequest{
		Namespace: constants.SystemContainerdNamespace, Id: r.Service, Follow: r.Follow, TailLines: int32(min(max(r.Tail, -1), math.MaxInt32)),
	}
	if r.Container != "" {
		request.Namespace, request.Driver, request.Id = constants.K8sContainerdNamespace, common.ContainerDriver_CRI, r.Container
	}
	stream, err := s.machine.Logs(ctx, request)
	if err == nil {
		err = readLog(&boundedStream{stream: stream, left: r.Limit}, r.Container != "", s.scrubber, line)
	}
	return s.streamFailed("reading the log", err)
}

// kernelCommandLine matches the kernel's arguments, which can contain tokens.
var kernelCommandLine = regexp.MustCompile(`(?i)(command line(?::| parameters)) .*`)

// kernelLog finds the tail itself: Talos can only send the whole log, or none of it.
func (s *Session) kernelLog(ctx context.Context, r LogRequest, line func(string)) error {
	read := func(follow bool, line func(string)) error {
		stream, err := s.machine.Dmesg(ctx, &machineapi.DmesgRequest{Follow: follow})
		if err != nil {
			return err
		}
		return readLog(&boundedStream{stream: stream, left: r.Limit}, false, s.scrubber, func(text string) {
			line(kernelCommandLine.ReplaceAllString(text, "$1 "+scrub.Hidden))
		})
	}
	if r.Tail < 0 {
		return read(r.Follow, line)
	}
	var tail []string
	seen := 0
	err := read(false, func(text string) {
		tail = append(tail, text)
		tail, seen = tail[max(0, len(tail)-r.Tail):], seen+1
	})
	for _, text := range tail {
		line(text)
	}
	if !r.Follow || !errors.Is(err, io.EOF) {
		return err
	}
	return read(true, func(text string) {
		if seen--; seen < 0 {
			line(text)
		}
	})
}

// readLog returns the error that ended r, which is io.EOF for a complete log. It redacts whole
// lines only, because a secret can span chunks, and the records of a container's log.
func readLog(r io.Reader, container bool, scrubber *scrub.Scrubber, line func(string)) error {
	lines, partial := bufio.NewReaderSize(r, maxLogLine), criLines{}
	for {
		data, err := lines.ReadSlice('\n')
		text, whole := strings.TrimRight(string(data), "\r\n"), true
		for errors.Is(err, bufio.ErrBufferFull) {
			text = omittedLine
			_, err = lines.ReadSlice('\n')
		}
		if err != nil && (text == "" || !errors.Is(err, io.EOF)) {
			return err // An interrupted line may end within a secret.
		}
		if container {
			text, whole = partial.join(text)
		}
		if whole {
			line(redactLine(scrubber, text))
		}
		if err != nil {
			return err
		}
	}
}

// criRecord is the container runtime's log format. P marks a line that continues in the next record
// of the same stream.
var criRecord = regexp.MustCompile(`^(\S+) (stdout|stderr) ([PF]) `)

// criLines holds the unfinished line of each stream.
type criLines map[string]string

func (c criLines) join(record string) (line string, whole bool) {
	match := criRecord.FindStringSubmatch(record)
	if match == nil {
		return record, true
	}
	stream := match[2]
	if line = c[stream]; len(line) <= maxLogLine {
		line += record[len(match[0]):]
	}
	if c[stream] = line; match[3] == "P" {
		return "", false
	}
	if delete(c, stream); len(line) > maxLogLine {
		line = omittedLine
	}
	return match[1] + " " + line, true
}

// redactLine keeps tabs, unlike Scrubber.Text.
func redactLine(scrubber *scrub.Scrubber, text string) string {
	text = scrubber.String(printable.Lines(scrubber.String(text)))
	if strings.Contains(text, "://") {
		text = cleartext.Userinfo.ReplaceAllString(text, "${1}"+scrub.Hidden+"@")
	}
	if strings.Contains(text, "=") {
		text = cleartext.CredentialParameter.ReplaceAllString(text, "${1}"+scrub.Hidden)
	}
	return text
}

// ServiceLogs lists the logs of Talos's services and controllers. A service has none before its
// first start.
func (s *Session) ServiceLogs(ctx context.Context) ([]string, error) {
	reply, err := s.machine.LogsContainers(ctx, &emptypb.Empty{})
	one, err := single(reply.GetMessages(), err)
	var names []string
	for _, id := range one.GetIds() {
		if id != KernelLog {
			names = append(names, s.fact(id))
		}
	}
	slices.Sort(names)
	return names, s.failed("listing its logs", err)
}

// Container is a Kubernetes container, as the runtime lists it.
type Container struct {
	// Pod is NAMESPACE/NAME.
	ID, Pod, Name string
	Exited        bool
}

// Containers lists the containers that have started. It does not use the Kubernetes API.
func (s *Session) Containers(ctx context.Context) ([]Container, error) {
	all, err := s.containers(ctx)
	var found []Container
	for _, c := range all {
		if c.GetStatus() == criRunning || c.GetStatus() == criExited {
			found = append(found, Container{ID: s.fact(c.GetId()), Pod: s.fact(c.GetPodId()), Name: s.fact(c.GetName()), Exited: c.GetStatus() == criExited})
		}
	}
	return found, s.failed("listing its containers", err)
}

// StaticPodContainers returns those of the containers that run a control plane component.
func StaticPodContainers(containers []Container, component string) []Container {
	return slices.DeleteFunc(slices.Clone(containers), func(c Container) bool {
		return c.Name != component || !strings.HasPrefix(c.Pod, "kube-system/"+component+"-")
	})
}
