package fleetdiff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/schema"
)

// removalWarnings has what follows from removing a document, by kind.
var removalWarnings = map[string]string{
	schema.KindBackup: "it is removed, so it takes no more snapshots; existing ones are kept",
	schema.KindPolicy: "it is removed, so its rules no longer refuse any commit",
}

// warnings collects what follows from the safeguards that a change lifts.
type warnings []string

func (w *warnings) add(format string, args ...any) { *w = append(*w, fmt.Sprintf(format, args...)) }

func (w *warnings) when(lifted bool, format string, args ...any) {
	if lifted {
		w.add(format, args...)
	}
}

// lifted returns the warnings for two versions of a document.
func lifted(before, after any) []string {
	var w warnings
	switch is := after.(type) {
	case *schema.TalosCluster:
		was, _ := before.(*schema.TalosCluster)
		w.workloads(was.Spec.Rollout.Workloads, is.Spec.Rollout.Workloads)
		w.annotations(was.Metadata.Annotations, is.Metadata.Annotations)
		w.gates(was.Spec.Rollout, is.Spec.Rollout)
		w.timing(was.Spec.Rollout, is.Spec.Rollout)
		w.disruption(was.Spec.Rollout, is.Spec.Rollout)
		w.when(!readsUnencrypted(was) && readsUnencrypted(is), "the API server accepts Secrets that etcd holds unencrypted")
	case *schema.TalosMachine:
		was, _ := before.(*schema.TalosMachine)
		w.annotations(was.Metadata.Annotations, is.Metadata.Annotations)
		w.when(!wipes(was) && wipes(is), "an install may erase a disk that holds data")
	case *schema.TalosEtcdBackup:
		was, _ := before.(*schema.TalosEtcdBackup)
		w.annotations(was.Metadata.Annotations, is.Metadata.Annotations)
		w.backup(was.Spec, is.Spec)
	case *schema.Policy:
		was, _ := before.(*schema.Policy)
		w.rules(was.Spec.Rules, is.Spec.Rules)
	}
	return w
}

func readsUnencrypted(c *schema.TalosCluster) bool {
	return c.Spec.Etcd != nil && c.Spec.Etcd.ReadUnencrypted
}

func wipes(m *schema.TalosMachine) bool { return m.Spec.Install != nil && m.Spec.Install.Wipe }

func (w *warnings) workloads(was, is *schema.WorkloadsSpec) {
	was, is = cmp.Or(was, &schema.WorkloadsSpec{}), cmp.Or(is, &schema.WorkloadsSpec{})
	w.when(is.Accept != "" && is.Accept != was.Accept,
		"if commit %.12s is held, it continues to the remaining machines, although it has made workloads worse", is.Accept)
	w.when(was.On() && !is.On(), "the workload check is off, so a change that breaks workloads continues to every machine, and so does a held commit")
	ignored := xslices.Without(is.Ignore, was.Ignore)
	w.when(is.On() && len(ignored) > 0, "a change that breaks %s is not held, and a hold for that alone ends", strings.Join(ignored, ", "))
	timing := core.DefaultTiming()
	before, after := trial.SettlingTime(was, timing), trial.SettlingTime(is, timing)
	w.when(is.On() && after < before, "workloads are watched for only %s after the last change, so a later fault does not hold the commit", after)
}

// permissions has what each annotation allows when it is set or gets another value.
var permissions = []struct{ annotation, allows string }{
	{schema.AnnotationAllowDelete, "a later commit may delete it"},
	{schema.AnnotationAllowUntested, "it may be upgraded to a Talos version that Ichor was not tested with"},
	{schema.AnnotationNetworksOverlap, "overlapping networks no longer refuse a commit"},
	{schema.AnnotationUngatedStorage, "machines are disrupted without waiting for storage that spec.rollout.storage does not declare"},
}

func (w *warnings) annotations(was, is map[string]string) {
	_, wasPaused := was[schema.AnnotationPaused]
	_, isPaused := is[schema.AnnotationPaused]
	w.when(wasPaused && !isPaused, "the pause ends, so Ichor applies everything that was committed during it")
	for _, p := range permissions {
		w.when(is[p.annotation] != "" && is[p.annotation] != was[p.annotation], "%s", p.allows)
	}
	names := func(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }
	allowed := xslices.Without(names(is[schema.AnnotationAllowChange]), names(was[schema.AnnotationAllowChange]))
	w.when(len(allowed) > 0, "these dangerous changes are no longer refused: %s", strings.Join(allowed, ", "))
}

func (w *warnings) gates(was, is schema.RolloutSpec) {
	name := func(g schema.HealthGate) string { return g.Name }
	for _, gate := range xslices.Without(xslices.Map(was.Gates, name), xslices.Map(is.Gates, name)) {
		w.add("machines are disrupted without waiting for gate %s", gate)
	}
	before, after := cmp.Or(was.Storage, &schema.StorageSpec{}), cmp.Or(is.Storage, &schema.StorageSpec{})
	w.when(before.Longhorn != nil && after.Longhorn == nil, "machines wait for Longhorn only if Ichor detects it, and the cluster has no annotation ungated-storage")
	w.when(before.RookCeph != nil && after.RookCeph == nil, "machines wait for Ceph only if Ichor detects it, and the cluster has no annotation ungated-storage")
	if after.RookCeph != nil {
		ignored := xslices.Without(after.RookCeph.Ignore, cmp.Or(before.RookCeph, &schema.RookCephSpec{}).Ignore)
		w.when(len(ignored) > 0, "machines are disrupted although Ceph reports %s", strings.Join(ignored, ", "))
	}
}

// timing covers what delays reboots and upgrades.
func (w *warnings) timing(was, is schema.RolloutSpec) {
	from, to := was.RebootPolicy(), is.RebootPolicy()
	w.when(from != to && to == schema.RebootsAutomatic, "reboots and upgrades start at any time, including those that wait now")
	w.when(from == schema.RebootsManual && to == schema.RebootsWindow, "reboots and upgrades start by themselves in the next window, including those that wait now")
	for _, old := range was.Freezes {
		covers := func(f schema.Freeze) bool { return !f.From.After(old.From) && !f.To.Before(old.To) }
		w.when(!slices.ContainsFunc(is.Freezes, covers), "changes may start during the former freeze from %s to %s",
			old.From.Format(time.RFC3339), old.To.Format(time.RFC3339))
	}
	switch {
	case was.After == nil:
	case is.After == nil || is.After.Cluster != was.After.Cluster:
		w.add("new versions and changes to shared files no longer wait until cluster %s has run them", was.After.Cluster)
	default:
		w.when(is.After.Soak < was.After.Soak, "new versions follow cluster %s sooner, including one that waits now", was.After.Cluster)
	}
}

// disruption covers how much one step of a rollout may disturb.
func (w *warnings) disruption(was, is schema.RolloutSpec) {
	w.when(!was.Drain.Force && is.Drain.Force, "a drain deletes pods that no controller recreates")
	w.when(!was.Drain.SkipLoneWorker && is.Drain.SkipLoneWorker, "a worker whose pods have nowhere to go reboots without a drain")
	w.when(mayGrow(was.MaxUnavailableWorkers, is.MaxUnavailableWorkers), "up to %s of the workers may be unavailable at once", is.MaxUnavailableWorkers)
}

// mayGrow reports whether a limit can permit more. A percentage may mean any number.
func mayGrow(was, is schema.IntOrPercent) bool {
	return slices.ContainsFunc([]int{1, 1000}, func(workers int) bool {
		before, _ := was.Of(workers) // Decoding has validated both.
		after, _ := is.Of(workers)
		return after > before
	})
}

func (w *warnings) backup(was, is schema.BackupSpec) {
	w.when(!was.Suspend && is.Suspend, "it is suspended, so it takes no more snapshots")
	wasLast, wasDaily, wasWeekly := was.Kept()
	last, daily, weekly := is.Kept()
	w.when(last < wasLast || daily < wasDaily || weekly < wasWeekly,
		"retention is shorter, so pruning deletes all snapshots but the last %d, %d daily and %d weekly ones", last, daily, weekly)
	w.when(locationOf(was.Destination) != locationOf(is.Destination), "its destination changes, and existing snapshots are not moved there")
}

func locationOf(d schema.BackupDestination) [4]string {
	s3 := cmp.Or(d.S3, &schema.S3Destination{})
	return [4]string{d.Directory, s3.Endpoint, s3.Bucket, s3.Prefix}
}

func (w *warnings) rules(was, is []schema.Rule) {
	for _, old := range was {
		n := slices.IndexFunc(is, func(r schema.Rule) bool { return r.Name == old.Name })
		switch {
		case n < 0:
			w.add("rule %s is removed, so no commit is checked against it", old.Name)
		case old.SeverityOrError() == "error" && is[n].SeverityOrError() != "error":
			w.add("rule %s only warns, and no longer refuses a commit", old.Name)
		case old.Expr != is[n].Expr, old.Scope != is[n].Scope, old.When != is[n].When && is[n].When != "":
			w.add("rule %s changes, so it may pass a commit that it did not pass before", old.Name)
		}
	}
}
