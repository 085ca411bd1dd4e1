package workload_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/workload"
)

// A pass reads again until its query covers the decision's, so a merge must never drop anything.
func TestQuery_MergeKeepsBoth(t *testing.T) {
	web, db := workload.Ref{Kind: workload.Deployment, Name: "shop/web"}, workload.Ref{Kind: workload.StatefulSet, Name: "shop/db"}
	first := workload.Query{Nodes: []string{"w-2", "w-1"}, Owners: []workload.Ref{web}, Manager: true}
	merged := first.Merge(workload.Query{Nodes: []string{"w-3", "w-1"}, Owners: []workload.Ref{db}})
	require.Equal(t, workload.Query{Nodes: []string{"w-1", "w-2", "w-3"}, Owners: []workload.Ref{web, db}, Manager: true}, merged)
	require.Equal(t, []string{"w-2", "w-1"}, first.Nodes)
}

func TestQuery_Empty(t *testing.T) {
	require.True(t, workload.Query{}.Empty())
	require.False(t, workload.Query{Manager: true}.Empty())
	require.False(t, workload.Query{Nodes: []string{"w-1"}}.Empty())
}
