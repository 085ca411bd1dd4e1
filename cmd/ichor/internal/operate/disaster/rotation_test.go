package disaster

import (
	"context"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

type survivors map[string]talos.Observation

func (s survivors) Observe(_ context.Context, target talos.Target) talos.Observation {
	return s[target.Name]
}

func TestStageOfSurvivors_PrefersControlPlanes(t *testing.T) {
	current, err := secretbundle.Generate("v1.6") // no RSA key to generate
	require.NoError(t, err)
	next, err := current.GenerateNext(secretbundle.AuthorityTalos, time.Now())
	require.NoError(t, err)
	both, err := current.WithNext(next)
	require.NoError(t, err)
	at := func(stage secretbundle.CAStage) talos.Observation {
		rendered, err := render.SetCAs(container.NewV1Alpha1(&v1alpha1.Config{
			ConfigVersion: "v1alpha1", MachineConfig: &v1alpha1.MachineConfig{MachineType: "worker"}, ClusterConfig: &v1alpha1.ClusterConfig{}}), both.At(stage))
		require.NoError(t, err)
		return talos.Observation{Mode: talos.ModeConfigured, Active: rendered.Config}
	}
	r := &Recovery{machines: []recovery.Machine{{Name: "cp-1"}}, workers: []recovery.Machine{{Name: "w-1"}}}

	stage, _ := r.stageOfSurvivors(t.Context(), survivors{"cp-1": at(secretbundle.CAAccept), "w-1": at(secretbundle.CADrop)}, both.Rotation())
	require.Equal(t, secretbundle.CAAccept, stage)
	stage, _ = r.stageOfSurvivors(t.Context(), survivors{"w-1": at(secretbundle.CADrop)}, both.Rotation())
	require.Equal(t, secretbundle.CADrop, stage)
	_, evidence := r.stageOfSurvivors(t.Context(), survivors{}, both.Rotation())
	require.Empty(t, evidence)
}
