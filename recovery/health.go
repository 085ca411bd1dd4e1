package recovery

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos/health"
)

// healthKey changes whenever a machine's quiet period starts again.
func healthKey(name string, seen Seen) string { return name + " " + health.Instance(seen.Observation) }

// watchHealth records since when each machine has passed the health check.
func (r *Run) watchHealth() {
	passing := map[string]bool{}
	for name, seen := range r.seen {
		passing[healthKey(name, seen)] = len(health.Check(seen.Observation)) == 0
	}
	watch(r.healthy, passing, r.passed())
}

// unhealthy returns why a machine is not healthy, or "".
func (d *decision) unhealthy(name string) string {
	seen := d.Seen[name]
	if problems := health.Check(seen.Observation); len(problems) > 0 {
		return fmt.Sprintf("%s is not healthy: %s", name, problems)
	}
	if len(seen.Etcd.Errors) > 0 {
		return fmt.Sprintf("etcd on %s reports: %s", name, strings.Join(seen.Etcd.Errors, "; "))
	}
	if d.Healthy[healthKey(name, seen)] < d.Timing.Quiet {
		return fmt.Sprintf("%s has not stayed healthy for %s yet", name, d.Timing.Quiet)
	}
	return ""
}

// unhealthyControlPlanes returns what keeps a restore from counting as a success, or "". A Node that
// is not Ready does not: its network plugin may have been installed after the snapshot.
func (d *decision) unhealthyControlPlanes() string {
	var all []string
	for _, m := range d.m.Machines {
		problems := health.Check(d.Seen[m.Name].Observation)
		onlyNode := len(problems) == 1 && problems.Has(health.Node) && len(d.Seen[m.Name].Etcd.Errors) == 0
		if why := d.unhealthy(m.Name); why != "" && !onlyNode {
			all = append(all, why)
		}
	}
	return strings.Join(all, "; ")
}

// alarmed fails a restore whose etcd refuses writes, for example because the snapshot exceeds its
// quota. An alarm does not clear by itself, and its repair needs the cluster's lock.
func (d *decision) alarmed() nextStep {
	for _, m := range d.m.Machines {
		alarms := d.Seen[m.Name].Etcd.Alarms
		if len(alarms) == 0 {
			continue
		}
		why := fmt.Sprintf("it has a %s alarm and refuses writes", alarms[0].Kind)
		if !d.StopIfUnhealthy {
			return nextStep{Phase: PhaseDone, Unhealthy: why, Note: "the kubelets were not checked; restart those that ran during the restore"}
		}
		return stop("etcd is restored, but %s", why).
			With(remedy.Cancel.As("keep the restored etcd, and end this restore").Then(remedy.Run("ichor status CLUSTER").As("find the repair")))
	}
	return nextStep{}
}
