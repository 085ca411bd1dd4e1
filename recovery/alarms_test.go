package recovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestRun_AlarmIsNoSuccess(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	r, _, ctx := s.process(0)
	r.StopIfUnhealthy = true
	require.NoError(t, s.begin(ctx, r))
	s.advanceUntil(r, func() bool { return r.marker.Recovered != nil })
	s.recovered().Raise(s.recovered().Members[0].ID, "NOSPACE")
	_, err := r.Go(ctx)
	require.ErrorContains(t, err, "etcd is restored, but it has a NOSPACE alarm and refuses writes")

	m, _, err := s.run(0)
	require.NoError(t, err)
	require.Contains(t, m.Unhealthy, "NOSPACE")
}

func TestRun_UnreadAlarmIsNoSuccess(t *testing.T) {
	s := working(t)
	withKubernetes(s)
	s.edit = func(o *talos.Observation) {
		if len(s.Etcds) > 1 && o.Hostname == "cp-2" {
			o.Etcd.Errors = []string{"memberID:1 alarm:NOSPACE"}
		}
	}
	m, _, err := s.run(0)
	require.NoError(t, err)
	require.Contains(t, m.Unhealthy, "etcd on cp-2 reports: memberID:1 alarm:NOSPACE")
}
