package decide

import (
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// rebootCommand matches a command in single quotes that reboots a machine.
var rebootCommand = regexp.MustCompile(`\x27ichor node (?:reboot|upgrade) ([a-z0-9-]+)[^\x27]*\x27`)

// completeRemedies adds what each reboot command in a message needs in order to run: a settled
// config, room for a worker's pods, or the repair of another etcd member.
func completeRemedies(d *steps.Decision, message string) string {
	return rebootCommand.ReplaceAllStringFunc(message, func(command string) string {
		m := d.In.Cluster.Machine(rebootCommand.FindStringSubmatch(command)[1])
		if m == nil {
			return command
		}
		if c := d.In.Seen[m.Metadata.Name].Config; strings.Contains(command, " node upgrade ") && c.Persistent != "" && c.Persistent != c.Active {
			return command + " (once its config change has finished)"
		}
		if !core.IsControlPlane(m) {
			return withRoomForPods(d, m, command)
		}
		other := d.Etcd.Unavailable(m.Metadata.Name)
		if n := slices.IndexFunc(d.Wanted, func(name string) bool { return name != m.Metadata.Name && !d.Etcd.Joined[name] }); other == "" && n >= 0 && d.Etcd.Known {
			other = d.Wanted[n] // It is not a member at all.
		}
		if refuse, _ := d.CheckSignedReboot(m, false); other == "" || refuse == "" {
			return command
		}
		return command + " (once etcd on " + other + " is healthy)"
	})
}

// withRoomForPods skips the drain only if Git declares no room. Otherwise, waiting for the other
// machines is better.
func withRoomForPods(d *steps.Decision, worker *schema.TalosMachine, command string) string {
	name := worker.Metadata.Name
	noRoom := d.CheckCapacity(name, schema.ActionReboot, strings.Contains(command, "--skip-drain"))
	switch refuse, _ := d.CheckSignedReboot(worker, false); {
	case noRoom == "" || refuse != noRoom:
		return command
	case steps.PodsCanMoveAsDeclared(d.In.Cluster, d.Next, name):
		return command + " (once another machine can take its pods)"
	}
	return strings.TrimSuffix(command, "'") + " --skip-drain' (no other machine can take its pods)"
}

// removalHint matches core.RemoveGoneHint at the end of a clause, and its machine.
var removalHint = regexp.MustCompile("; " + core.RemoveGoneHint("([a-z0-9-]+)"))

// dropBlockedRemovals deletes the advice to remove a machine from the status wherever the removal
// could not run. It needs the finished status, because plans are made from that.
func dropBlockedRemovals(d *steps.Decision) {
	blocked := map[string]bool{}
	check := func(c *statefile.Condition) {
		if !strings.Contains(c.Message, "--gone") {
			return
		}
		c.Message = removalHint.ReplaceAllStringFunc(c.Message, func(hint string) string {
			name := removalHint.FindStringSubmatch(hint)[1]
			if _, known := blocked[name]; !known {
				blocked[name] = removalBlocked(d, name)
			}
			if blocked[name] {
				return ""
			}
			return hint
		})
	}
	check(&d.Next.Ready)
	for _, memory := range d.Next.Machines {
		check(&memory.Ready)
		if down := core.FindCondition(memory, core.ConditionDown); down != nil {
			check(down)
		}
	}
}

func removalBlocked(d *steps.Decision, name string) bool {
	m := d.In.Cluster.Machine(name)
	switch {
	case m == nil:
		return false
	case d.Cluster.Reason == "Paused", d.In.Observes(), recordedFault(d.Next, core.ConditionNoQuorum) != nil:
		return true
	case core.Trying(d.Next, name):
		return true // The change may have cut it off, and Talos rolls that back.
	}
	return core.IsControlPlane(m) && ops.Refuses(d.In.Cluster, d.Next, d.In.Now,
		schema.NodeOperation{MachineRef: schema.MachineRef{Name: name, UUID: m.Spec.UUID}, Action: schema.ActionRemove, Gone: true, Confirm: name})
}
