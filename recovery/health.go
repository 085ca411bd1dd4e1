package recovery

import (
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/health"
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
		onlyNode := len(problems) == 1 && problems.Has(health.Node)
		if why := d.unhealthy(m.Name); why != "" && !onlyNode {
			all = append(all, why)
		}
	}
	return strings.Join(all, "; ")
}
