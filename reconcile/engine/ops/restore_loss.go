package ops

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
)

// possibleWipes has all control planes, because a restore wipes them all if etcd becomes unhealthy.
func (s Situation) possibleWipes() (wipes []storage.Wipe) {
	for _, name := range s.Wanted {
		seen, _ := s.In.Observed(name)
		wipe := live.EtcdWipe(name, seen.Observation)
		wipe.Hostname = cmp.Or(wipe.Hostname, s.In.Hostname(name))
		if _, gone := s.Spec.EtcdRestore.Without[name]; gone {
			wipe.Extent = storage.Gone
		}
		wipes = append(wipes, wipe)
	}
	return wipes
}

// AcceptsLoss reports whether the signer of a restore gave up the data that it erases besides etcd's.
func AcceptsLoss(order core.RestoreOrder) bool {
	return order.Spec.LocalDataLoss == LocalDataLossAccepted
}

// CheckLoss refuses a restore that may destroy storage permanently. Either inventory may be unknown.
func CheckLoss(order core.RestoreOrder, snapshot, cluster storage.Inventory) error {
	loss := storage.RestoreLoss(snapshot, cluster, order.Wipes)
	if !loss.NeedsAcceptance() {
		return nil
	}
	details := strings.Join(slices.Concat(loss.Final, loss.Forgotten, loss.Unknown), "; ")
	return diag.Wrap(errors.New(loss.Refusal()+": "+details),
		remedy.Cancel.When("to keep that data"),
		remedy.Cancel.Then(remedy.Do("sign the restore with --local-data-loss accepted")).When("to lose that data"))
}
