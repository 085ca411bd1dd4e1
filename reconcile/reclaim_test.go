package reconcile

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decidetest"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/reconcile/internal/healthgate"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

const (
	oldInstallation = threeMachines + "git add w-2 role=worker ip=10.0.0.60 at=2026-11-29T09:30:00Z\ngit machine w-2 approved=no\ndisks w-2 installation=old\npass"
	removedAndBack  = threeMachines + "machine cp-3 power=off\ntick 2m\noperation gone remove cp-3 confirm=cp-3 gone=true\nrun\ndisks cp-3 back=yes\nrun"
)

// forgetOperations drops those of the world's script, which have no files.
func forgetOperations(w *world) {
	state := w.handle("nobody")
	_, err := state.TakeOver(w.t.Context())
	require.NoError(w.t, err)
	require.NoError(w.t, state.Swap(w.t.Context(), func(s *statefile.State) error { s.Operations = nil; return nil }))
}

func reclaims(machine string, paths ...string) func(*world) string {
	return func(w *world) string { return w.story.Drive.ReclaimBody(w.t, machine, paths...) }
}

func (s tappedSession) Disks(ctx context.Context) (disks []talos.Disk, err error) {
	err = s.tap.Around("Disks "+s.name, func() error { disks, err = s.Session.(gate.TalosSession).Disks(ctx); return err })
	return disks, err
}

func (s tappedSession) WipeDevices(ctx context.Context, devices []talos.DeviceWipe) error {
	return s.tap.Around("WipeDevices "+s.name, func() error { return s.Session.(gate.TalosSession).WipeDevices(ctx, devices) })
}

func (k tappedKubernetes) Objects(ctx context.Context, q kube.Query) ([]unstructured.Unstructured, error) {
	if err := k.tap.Err(); err != nil {
		return nil, err
	}
	return k.inner.(healthgate.API).Objects(ctx, q)
}

func (k tappedKubernetes) PatchSpec(ctx context.Context, p kube.SpecPatch) error {
	return k.tap.Around("PatchSpec "+p.Object.Name, func() error { return k.inner.(healthgate.API).PatchSpec(ctx, p) })
}

// The disks change after the decision, just before the gate reads them on its connection.
func TestReclaim_GateResolvesDisksAgain(t *testing.T) {
	t.Parallel()
	m := newMortals(t)
	for change, want := range map[string]statefile.OperationPhase{
		"add=other": statefile.OperationCompleted, "user=volume_u-data": statefile.OperationPaused, "format=bluestore": statefile.OperationPaused,
	} {
		t.Run(change, func(t *testing.T) {
			w := m.newWorld(t, threeMachines+"disks w-1 add=data")
			w.sign("asked", reclaims("w-1", "/dev/sdb")(w))
			changed := false
			w.live(func(point string) bool {
				if point == "before Disks w-1" && !changed {
					changed = true
					w.story.Do("disks w-1 " + change)
				}
				return false
			}, killed{}.settled(w))
			require.True(t, changed)
			require.Equal(t, want, decidetest.OperationNamed(w.state(), "asked").Phase)
			disks := w.model.Nodes["w-1"].DataDisks
			require.NotEmpty(t, disks[0].Partitions, "/dev/sdb is no longer what was signed")
			if calls := w.model.Accepted[string(core.ActWipeDisks)+" w-1"]; want == statefile.OperationCompleted {
				require.Equal(t, 1, calls)
				require.Equal(t, model.DataDisk{Serial: "data"}, disks[1])
			} else {
				require.Zero(t, calls)
			}
		})
	}
}
