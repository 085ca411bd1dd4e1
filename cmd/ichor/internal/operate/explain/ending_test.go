package explain

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
)

func TestEnding(t *testing.T) {
	root := status.Problem{
		ID: "upgrade", Title: "the upgrade failed", Cause: "w-1 is not Ready after its upgrade to the new version", Machines: []string{"w-1"},
		Remedies: []remedy.Remedy{remedy.Run("ichor node upgrade w-1 --allow-downgrade --cluster prod"), remedy.Do("repair it")},
	}
	stop := OfProblem(status.ClusterStatus{
		Name:     "prod",
		Machines: []status.MachineStatus{{Managed: true, Healthy: true}, {Managed: true}},
		Problems: []status.Problem{root, {ID: "w-1", Title: "w-1 is down", Cause: root.Cause, FollowsFrom: root.ID}},
	}, root)
	stop.Logs = []reconcile.ComponentLog{
		{Machine: "cp-1", Component: "etcd", Lines: []string{"unrelated"}},
		{Machine: "w-1", Component: "kubelet", Lines: []string{"no runtime"}},
	}
	var out strings.Builder
	Printer{Out: screen.New(&out, func() (int, int) { return 40, 24 })}.Ending(&Ending{Stops: []Stop{stop}})
	require.Equal(t, `
ichor: prod: the upgrade failed
  cause: w-1 is not Ready after its
    upgrade to the new version
  also: w-1 is down
  still works: 1 of 2 machines
  log of kubelet on w-1:
      | no runtime
  remedy: run:
      ichor node upgrade w-1 --allow-downgrade --cluster prod
  or: repair it
`, out.String())
}
