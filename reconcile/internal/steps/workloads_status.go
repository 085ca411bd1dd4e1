package steps

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// maxFindings is how many findings a message names.
const maxFindings = 3

// reportWorkloads keeps the condition of each regression. Its reason is its type only while it fails
// the applied commit: a commit that reverts the change, or has yet to reach the machine, is not to blame.
func reportWorkloads(d *Decision) {
	for name, memory := range d.Next.Machines {
		if c := core.WorkloadsOf(d.Next, name); c == nil || !c.Regressed {
			core.DropCondition(memory, core.WorkloadsRegressed)
		}
		if d.In.Previous() != nil && !beingChanged(d.Next, name) && len(d.Plan.Actions) == 0 || memory.Removed {
			core.DropCondition(memory, core.WorkloadsUnchecked)
		}
	}
	for _, c := range d.Next.Workloads {
		if !c.Regressed {
			continue
		}
		memory, result := d.Next.Machines[c.Machine], d.checked[c.Machine]
		condition := *cmp.Or(core.FindCondition(memory, core.WorkloadsRegressed), &statefile.Condition{Since: d.In.Timestamp()})
		condition.Type, condition.Status, condition.Reason = core.WorkloadsRegressed, true, core.WorkloadsRegressed
		remedy := holdRemedy(d, c, result)
		switch {
		case c.Reverted && !c.Holds:
			condition.Reason, remedy = "Reverted", revertedRemedy(d, c, result)
		case c.Retried || awaitsChange(d, c):
			condition.Reason, remedy = "ChangePending", fmt.Sprintf("the next change goes to %s first", c.Machine)
		case reverted(d, c):
			condition.Reason, remedy = "Reverted", revertedRemedy(d, c, result)
		}
		if _, responds := d.In.Observed(c.Machine); len(result.findings) > 0 {
			condition.Message = result.String() + "; " + remedy
		} else if first, _, _ := strings.Cut(condition.Message, "; "); !responds && c.Holds {
			condition.Message = fmt.Sprintf("%s; %s is unreachable, and holds the other machines until you start it, pause it or revert the commit", first, c.Machine)
		}
		core.DropCondition(memory, core.WorkloadsRegressed)
		memory.Conditions = append(memory.Conditions, condition)
	}
}

func (r workloadResult) String() string {
	var texts []string
	for _, f := range r.findings[:min(len(r.findings), maxFindings)] {
		texts = append(texts, f.Text)
	}
	if more := len(r.findings) - maxFindings; more > 0 {
		texts = append(texts, fmt.Sprintf("%d more are worse", more))
	}
	return strings.Join(texts, "; ")
}

func (r workloadResult) ignoreHint() string {
	switch len(r.findings) {
	case 0:
		return ""
	case 1:
		return fmt.Sprintf("add %s to spec.rollout.workloads.ignore", r.findings[0].Name)
	}
	return "add their names to spec.rollout.workloads.ignore"
}

func holdRemedy(d *Decision, c *statefile.WorkloadCheck, r workloadResult) string {
	return fmt.Sprintf("no other machine is changed until that recovers, or until you revert or correct the commit, %s, "+
		"or accept it with 'ichor node reboot %s --skip-gates --cluster %s'", r.ignoreHint(), c.Machine, d.In.Cluster.Name())
}

func revertedRemedy(d *Decision, c *statefile.WorkloadCheck, r workloadResult) string {
	repair, seen := "repair that", d.In.Seen[c.Machine]
	if !c.Reverted && !restored(d, c) && seen.TalosVersion != seen.Config.Installer.Version {
		repair = fmt.Sprintf("run 'ichor node upgrade %s --allow-downgrade --cluster %s'", c.Machine, d.In.Cluster.Name())
	}
	return fmt.Sprintf("the change is reverted, and holds no other machine; %s, or %s", repair, r.ignoreHint())
}

// WorkloadVerdict returns the status of a machine that is otherwise Ready, or the zero Verdict.
func WorkloadVerdict(d *Decision, name string) core.Verdict {
	c, result := core.WorkloadsOf(d.Next, name), d.checked[name]
	switch {
	case c == nil, c.Regressed && !c.Holds && !c.Retried, !c.Regressed && reverted(d, c):
		return core.Verdict{}
	case c.Regressed && !c.Retried:
		return core.Verdict{Reason: core.WorkloadsRegressed, Message: core.FindCondition(d.Next.Machines[name], core.WorkloadsRegressed).Message}
	case result.unread != "" && workloadsOverdue(d, c):
		return core.Verdictf(core.WorkloadsUnchecked, "cannot compare the workloads of %s after its change: %s; "+
			"repair the Kubernetes API, or set spec.rollout.workloads.enabled to false", name, result.unread)
	}
	return core.Verdictf(core.ReasonCheckingWorkloads, "waiting for the workloads of %s to recover from its change: %s", name,
		cmp.Or(result.unread, result.String(), "they are being compared"))
}

// RegressionVerdict returns the cluster's status while a regression holds the rollout.
func RegressionVerdict(s *statefile.State) core.Verdict {
	for _, c := range s.Workloads {
		if condition := core.FindCondition(s.Machines[c.Machine], core.WorkloadsRegressed); condition != nil && condition.Reason == condition.Type {
			return core.Verdict{Reason: condition.Type, Message: condition.Message}
		}
	}
	return core.Verdict{}
}
