package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestRecovering_TargetThatHasLeft(t *testing.T) {
	for version, want := range map[string]ActionKind{"v1.14.9": ActUpload, "v1.15.0": ActReboot} {
		in := stopping(PhaseRecovering)
		in.see("cp-1", func(o *talos.Observation) { o.TalosVersion, o.Etcd.Service = version, "Finished" })
		require.Equal(t, want, decide(*in).Action.Kind, version)
	}
}

func TestRecovering_EarlierFailureIsNotTheNextAttempts(t *testing.T) {
	in := stopping(PhaseRecovering)
	failed := []talos.Service{{ID: "etcd", State: "Failed"}}
	in.see("cp-1", func(o *talos.Observation) { o.TalosVersion, o.Etcd.Service, o.Services = "v1.15.0", "Failed", failed })
	second := in.begun(ActRecover, "cp-1", 2, OutcomeOK, "")
	second.Nonce, second.Facts = "second", map[string]string{factService: service(failed)}

	in.Calls = map[string]callAges{"second": {Begun: 20 * time.Second}}
	require.Nil(t, decide(*in).Action)
	in.Calls = map[string]callAges{"second": {Begun: 2 * time.Minute}}
	require.Equal(t, ActUpload, decide(*in).Action.Kind)
}
