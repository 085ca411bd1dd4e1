package explain

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// shownLogLines keeps an ending on one screen. The run's log has more.
const shownLogLines = 8

// Stop is why the work on one cluster failed, or waits.
type Stop struct {
	Headline string
	Cluster  status.ClusterStatus
	Problem  status.Problem
	Logs     []reconcile.ComponentLog
}

// agentReadsLog reports whether an agent has logged the last lines of any component that the change broke.
func (s Stop) agentReadsLog() bool {
	return s.Cluster.Runner != remedy.NoAgent && slices.Contains([]string{"RolloutStopped", "UpgradeStopped"}, s.Problem.Reason)
}

// Ending is the error of a command whose work has stopped. It is the last thing that the command prints.
type Ending struct {
	Stops []Stop
	// LogPath is the file with the run's log, or "".
	LogPath string
}

func (e *Ending) Error() string {
	lines := xslices.Map(e.Stops, func(s Stop) string {
		return fmt.Sprintf("%s: %s; %s", s.Headline, s.Problem.Cause, remedy.Sentence(s.Problem.Remedies))
	})
	return strings.Join(lines, "; ")
}

// Ending prints one block for each cluster: what failed, what still works, and what to do.
func (p Printer) Ending(e *Ending) {
	for _, s := range e.Stops {
		fmt.Fprintln(p.Out)
		p.text("ichor: %s", s.Headline)
		body := p
		body.Indent += "  "
		body.Cause(&s.Cluster, s.Problem)
		body.titles("other problems", xslices.Filter(s.Cluster.Roots(), func(other status.Problem) bool { return other.ID != s.Problem.ID }))
		if works := stillWorks(s.Cluster); works != "" {
			body.text("still works: %s", works)
		}
		body.log(s)
		if e.LogPath != "" {
			body.text("full log: %s", e.LogPath)
		} else if s.agentReadsLog() {
			body.text(`full log: if a component has crashed, search the agent's log for "component failed"`)
		}
		body.Remedies(s.Problem.Remedies)
	}
}

func (p Printer) log(s Stop) {
	log := xslices.Find(s.Logs, func(l reconcile.ComponentLog) bool { return slices.Contains(s.Problem.Machines, l.Machine) })
	if log == nil || len(log.Lines) == 0 {
		return
	}
	p.text("log of %s on %s:", log.Component, log.Machine)
	for _, line := range log.Lines[max(0, len(log.Lines)-shownLogLines):] {
		p.verbatim("| " + line)
	}
}

// stillWorks names only what was observed to be healthy.
func stillWorks(c status.ClusterStatus) string {
	machines := xslices.Filter(c.Machines, func(m status.MachineStatus) bool { return (m.Managed || m.Healthy) && !m.Removed })
	healthy := xslices.Filter(machines, func(m status.MachineStatus) bool { return m.Healthy })
	var works []string
	if len(healthy) > 0 {
		works = append(works, fmt.Sprintf("%d of %s", len(healthy), plural.Count(len(machines), "machine")))
	}
	etcdFails := slices.ContainsFunc(c.Problems, func(p status.Problem) bool { return p.Kind == "etcd" })
	if c.Etcd != nil && !etcdFails {
		members := xslices.Filter(c.Etcd.Members, func(m clusterstate.EtcdMemberSummary) bool { return m.Healthy })
		works = append(works, fmt.Sprintf("%d of %s", len(members), plural.Count(len(c.Etcd.Members), "etcd member")))
	}
	return strings.Join(works, ", ")
}
