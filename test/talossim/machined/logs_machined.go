package machined

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// callLogOptions make the server log each call with its metadata when it ends, as Talos does
// (pkg/grpc/middleware/log). Polling therefore pushes older lines out of the log.
func (m *Machine) callLogOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			began := time.Now()
			reply, err := handler(ctx, req)
			m.logCall(ctx, info.FullMethod, "unary", began, err)
			return reply, err
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
			began := time.Now()
			err := handler(srv, stream)
			m.logCall(stream.Context(), info.FullMethod, "stream", began, err)
			return err
		}),
	}
}

func (m *Machine) logCall(ctx context.Context, method, kind string, began time.Time, err error) {
	md, _ := metadata.FromIncomingContext(ctx)
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(md)) {
		if !strings.HasPrefix(key, "talossim-") { // The simulator's front adds these for the journal.
			pairs = append(pairs, key+"="+strings.Join(md[key], ","))
		}
	}
	result := "Success"
	if err != nil {
		result = err.Error()
	}
	m.WriteLog("machined", fmt.Sprintf("machined %s [%s] %s %s %s (%s)", status.Code(err), method, time.Since(began), kind, result, strings.Join(pairs, ";")))
}

// logLifecycle writes a structured line of the lifecycle service. Talos 1.13 logs only the
// installer's output that way, and its start and end as plain text.
func (m *Machine) logLifecycle(level, message, fields string) {
	fields = `"service": "lifecycle", ` + fields
	if m.atLeast("v1.14") {
		fields = `"component": "machined", ` + fields
	}
	color := map[string]int{"INFO": 34, "WARN": 33}[level]
	m.WriteLog("machined", fmt.Sprintf("\x1b[%dm%s\x1b[0m %s {%s}", color, level, message, fields))
}

func (m *Machine) logPlain(format string, args ...any) {
	line := "[talos] " + fmt.Sprintf(format, args...)
	m.WriteLog("machined", line)
	m.WriteLog(kernelLog, line)
}

func (m *Machine) logUpgradeStart(image string) {
	if m.atLeast("v1.14") {
		m.logLifecycle("INFO", "starting upgrade", fmt.Sprintf(`"installer_image": %q, "disk": "/dev/sda"`, image))
		return
	}
	m.logPlain("starting upgrade: installer_image=%s, disk=/dev/sda", image)
}

func (m *Machine) logUpgradeExit(code int32) {
	switch structured := m.atLeast("v1.14"); {
	case structured && code == 0:
		m.logLifecycle("INFO", "upgrade completed", `"exit_code": 0`)
	case structured:
		m.logLifecycle("WARN", "upgrade failed", fmt.Sprintf(`"exit_code": %d`, code))
	case code == 0:
		m.logPlain("upgrade completed successfully: exit_code=0")
	default:
		m.logPlain("upgrade failed: exit_code=%d", code)
	}
}
