package model

import (
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/uplink"
)

// DeadTimeServer never answers.
const DeadTimeServer = uplink.DeadTimeServer

// CheckTimeServers queries the servers of the active config, whether or not the time is in sync already.
func (c Client) CheckTimeServers(ctx context.Context, target talos.Target) (problem string, err error) {
	err = c.connect(ctx, target, "TimeCheck", 15*time.Second, func(m *Machine) error {
		if !m.Answers() || m.Active == nil {
			return ErrNoAnswer
		}
		if !m.Active.admitsClients() {
			return talos.ErrNoConnection
		}
		if m.Cluster.RefusesTimeChecks {
			return status.Error(codes.PermissionDenied, "not authorized")
		}
		problem = m.queryTime()
		return nil
	})
	return problem, err
}

func (m *Machine) queryTime() (problem string) {
	link := m.Active.uplink
	m.TimeQueries++
	limited := m.now().Sub(m.lastTimeQuery) < m.Cluster.TimeRateLimit
	m.lastTimeQuery = m.now()
	lost := m.Cluster.TimeQueriesToLose > 0
	if lost {
		m.Cluster.TimeQueriesToLose--
	}
	if m.timeServerAnswers() && !limited && !lost {
		return ""
	}
	if failsLookup(link.QueryTime(link.TimeServers()[0])) {
		return "the lookup of its time servers fails"
	}
	if link.UsesNTS(m.Version) {
		return talos.NoTimeWithoutNTS
	}
	return "none of its time servers answers"
}

func failsLookup(err error) bool { return err != nil && strings.Contains(err.Error(), "lookup") }
