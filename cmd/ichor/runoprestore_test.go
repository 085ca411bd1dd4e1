package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/submit"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

func TestTheLossOfLocalVolumesIsSaidToBeAcceptedOnlyOnceItWasAsked(t *testing.T) {
	for name, supposed := range map[string]bool{"given by a flag": false, "supposed, and asked for below": true} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer
			spec := schema.OperationSpec{ClusterRef: schema.ClusterRef{Name: "prod"}, Kind: schema.OperationEtcdRestore,
				EtcdRestore: &schema.RestoreOperation{LocalDataLoss: localLoss}}
			r := &runOpRun{app: &app{terminal: &terminal{out: &out, err: &out}, clock: clock.RealClock{}}, f: &runOpFlags{}, workspace: &submit.Workspace{},
				Proposal: &submit.Proposal{ConfirmLocalDataLoss: supposed, Draft: &runop.Draft{Operation: &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: "restore-1"}, Spec: spec}}}}
			require.NoError(t, r.showPlan())
			require.Contains(t, out.String(), "restore-1 puts the snapshot ")
			if supposed {
				require.NotContains(t, out.String(), "accepted")
			} else {
				require.Contains(t, out.String(), "that local volumes on them are lost is accepted")
			}
			require.Equal(t, localLoss, spec.EtcdRestore.LocalDataLoss, "what is signed stays as it is")
		})
	}
}

const localLoss = "accepted"

func TestARecoveryAsksTheControlPlanesOfTheCheckoutThatItDoesNotRecoverOn(t *testing.T) {
	declared := map[string]*schema.TalosMachine{}
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "cp-4"} {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: name}}
		m.Spec.Approved, m.Spec.Endpoint = name != "cp-4", name+".example.com"
		declared[name] = m
	}
	for name, test := range map[string]struct {
		named, without []string
		want           []string
	}{
		"one that is not approved": {nil, nil, []string{"cp-4"}},
		"one that is left out":     {nil, []string{"cp-2"}, []string{"cp-2", "cp-4"}},
		"those that are not named": {[]string{"cp-4", "new=10.0.0.9"}, nil, []string{"cp-1", "cp-2", "cp-3"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := &restoreFlags{declared: declared, controlPlanes: test.named, without: test.without}
			require.NoError(t, f.chooseMachines())
			var got []string
			for _, one := range f.others() {
				got = append(got, one.Name)
				require.Equal(t, one.Name+".example.com", one.Endpoint)
			}
			require.Equal(t, test.want, got)
		})
	}
}
