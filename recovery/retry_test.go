package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestMayRetry_RefusedRecovery(t *testing.T) {
	waiting := []talos.Service{{ID: "etcd", State: "Waiting"}}
	refused := &Intent{Nonce: "1", Machine: "cp-1", Outcome: OutcomeRefused, Facts: map[string]string{factService: service(waiting)}}
	mayRetry := func(age time.Duration, services []talos.Service) bool {
		d := decision{input: input{Timing: DefaultTiming(), Calls: map[string]callAges{"1": {Begun: age}},
			Seen: map[string]Seen{"cp-1": {Observation: talos.Observation{Services: services}}}}}
		return d.mayRetry(refused)
	}
	require.False(t, mayRetry(time.Second, waiting))
	require.True(t, mayRetry(time.Second, []talos.Service{{ID: "etcd", State: "Preparing"}}))
	require.True(t, mayRetry(DefaultTiming().Retry, waiting))
}
