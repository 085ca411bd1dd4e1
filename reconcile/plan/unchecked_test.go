package plan_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPlan_NotesRegistryTest(t *testing.T) {
	base := newRepository(t)
	r := base.copy()
	r.spec("  patches: {all: [{inline: {machine: {registries: {mirrors: {docker.io: {endpoints: ['https://m.example']}}}}}}]}\n")
	require.Contains(t, text(t, r.planned(base, r.identities).WriteText), "pulls an image")
	require.NotContains(t, text(t, r.planned(nil, r.identities).WriteText), "pulls an image")
	r.spec("  rollout: {workloads: {enabled: false}}\n")
	require.NotContains(t, text(t, r.planned(base, r.identities).WriteText), "pulls an image")
}
