package operationcmd

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

func TestTheLossOfLocalVolumesIsSaidToBeAcceptedOnlyOnceItWasAsked(t *testing.T) {
	for name, supposed := range map[string]bool{"given by a flag": false, "supposed, and asked for below": true} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			spec := schema.OperationSpec{ClusterRef: schema.ClusterRef{Name: "prod"}, Kind: schema.OperationEtcdRestore,
				EtcdRestore: &schema.RestoreOperation{LocalDataLoss: localLoss}}
			r := &RunOpRun{App: &cli.App{Verbose: true, Terminal: &cli.Terminal{Out: &out, Err: &out}, Clock: clock.RealClock{}}, Flags: &RunOpFlags{}, workspace: &submit.Workspace{},
				Proposal: &submit.Proposal{ConfirmLocalDataLoss: supposed, Draft: &runop.Draft{Operation: &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: "restore-1"}, Spec: spec}}}}
			require.NoError(t, r.showPlan())
			require.Contains(t, out.String(), "restore-1 restores the snapshot ")
			if supposed {
				require.NotContains(t, out.String(), "local volumes")
			} else {
				require.Contains(t, out.String(), "local volumes on the control planes may be erased")
			}
			require.Equal(t, localLoss, spec.EtcdRestore.LocalDataLoss, "what is signed stays as it is")
		})
	}
}

const localLoss = "accepted"
