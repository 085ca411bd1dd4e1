package events

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

func busyState() *clusterstate.State {
	return &clusterstate.State{
		Origin:    clusterstate.OriginLost,
		Bootstrap: &clusterstate.BootstrapRecord{Machine: "cp-1", Adopted: true},
		Ready:     clusterstate.NewReadiness(clusterstate.Condition{Reason: "MachinesNotReady", Message: diag.New("1 of 3")}),
		Machines: map[string]*clusterstate.MachineState{
			"w-2":  {Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "NeedsApproval", Message: diag.New("wiped")})},
			"w-1":  {Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Unreachable", Message: diag.New("timeout")})},
			"cp-1": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true, Reason: "Ready", Message: diag.New("fine")})},
		},
		Operations: []*clusterstate.OperationState{{Name: "reboot", Digest: "d1", File: "reboot.yaml", Source: "git", Kind: "node", Action: "reboot",
			Target: "w-1", Signer: "alice", AcceptedAt: time.Unix(1, 0), Phase: clusterstate.OperationRunning, Step: "drain", Message: diag.New("draining")}},
		Revision: clusterstate.RevisionState{Applied: "c1", NotYet: []string{"a", "b"}, Refused: &clusterstate.RefusedRevision{Commit: "c2", Findings: []diag.Message{diag.New("bad")}}},
	}
}

var resolved = &core.ResolvedIntent{Intent: clusterstate.Intent{Action: "Reboot", Machine: "w-1", Operation: "d1", Nonce: "n"}, Outcome: diag.New("it rebooted")}

func TestAudit_KeepsReleasedFormat(t *testing.T) {
	var got []string
	for _, e := range Audit(Between(&clusterstate.State{}, busyState(), resolved)) {
		details, err := json.Marshal(e.Details)
		require.NoError(t, err)
		got = append(got, fmt.Sprintf("%s|%s|%s|%s|%s", e.Action, e.Machine, e.Operation, e.Message, details))
	}
	const details = `{"kind":"node reboot","name":"reboot","signer":"alice","step":"drain","target":"w-1"}`
	require.Equal(t, []string{
		`Resolved|w-1|d1|it rebooted|{"call":"Reboot","nonce":"n"}`,
		"OriginDecided|||lost|null",
		"EtcdAdopted|cp-1||found an existing etcd; the cluster will not be bootstrapped|null",
		"OperationAccepted|w-1|d1|git reboot.yaml|" + details,
		"OperationStarted|w-1|d1|draining|" + details,
		"OperationStep|w-1|d1|draining|" + details,
	}, got)
}

func TestBetween_OperationPhases(t *testing.T) {
	for _, c := range []struct {
		from, to clusterstate.OperationPhase
		want     []string
	}{
		{"", clusterstate.OperationPending, nil},
		{"", clusterstate.OperationSkipped, []string{"OperationsSkipped"}},
		{"", clusterstate.OperationRefused, []string{"OperationRefused"}},
		{clusterstate.OperationRunning, clusterstate.OperationPending, []string{"OperationPutBack"}},
		{clusterstate.OperationRunning, clusterstate.OperationPaused, []string{"OperationPaused"}},
		{clusterstate.OperationPaused, clusterstate.OperationRunning, []string{"OperationResumed"}},
		{clusterstate.OperationRunning, clusterstate.OperationShutDown, []string{"OperationResting"}},
	} {
		state := func(phase clusterstate.OperationPhase) *clusterstate.State {
			return &clusterstate.State{Operations: []*clusterstate.OperationState{{Digest: "d", Phase: phase}}}
		}
		var got []string
		for _, e := range Between(state(c.from), state(c.to), nil) {
			got = append(got, e.Action)
		}
		require.Equal(t, append([]string{OperationChanged}, c.want...), got, "%s to %s", c.from, c.to)
	}
}

func TestBetween_ReportsOnlyChanges(t *testing.T) {
	prev, next := busyState(), busyState()
	statetest.SetSince(&next.Ready, time.Unix(2, 0))
	next.Operations[0].Message = diag.New("still draining")
	require.Empty(t, Between(prev, next, nil))

	next.Machines["w-1"].Ready = clusterstate.NewReadiness(clusterstate.Condition{Status: true, Reason: "Ready"})
	require.Equal(t, []Event{{Event: statefile.Event{Action: MachineChanged, Machine: "w-1"},
		From: readout.Show(readout.Of(prev.Machines["w-1"].Ready), ""), To: readout.Show(readout.Of(next.Machines["w-1"].Ready), "")}}, Between(prev, next, nil))
}

func TestLog(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
	Log(log, "prod", Between(&clusterstate.State{}, busyState(), resolved))
	require.Equal(t, `level=INFO msg=resolved action=Reboot machine=w-1 outcome="it rebooted"
level=INFO msg=cluster ready=false reason=MachinesNotReady message="1 of 3"
level=INFO msg=machine machine=cp-1 ready=true reason=Ready message=fine
level=WARN msg=machine machine=w-1 ready=false reason=Unreachable message=timeout
level=WARN msg=machine machine=w-2 ready=false reason=NeedsApproval message=wiped remedy="check its console, then run 'ichor approve w-2 --cluster prod --push'"
level=INFO msg=operation operation=reboot digest=d1 phase=Running what="node reboot" target=w-1 message=draining step=drain
level=ERROR msg="revision refused; the cluster stays on the last good revision" commit=c2 applied=c1 findings=bad
level=WARN msg="ignoring unsupported documents" documents="a; b"
`, out.String())
}
