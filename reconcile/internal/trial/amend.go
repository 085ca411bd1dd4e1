package trial

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// A machine that has lost the pods of a workload cannot show whether they would work there. Its finding
// therefore stays until a change has amended the suspect one. The next machine then tests that change.

// maxLines bounds the lines that a part remembers. Any config amends a larger change.
const maxLines = 32

// linesOf returns a digest of each changed line of a redacted diff, with its sign.
func linesOf(diff string) (lines []string) {
	for line := range strings.Lines(diff) {
		header := strings.HasPrefix(line, "+++") || strings.HasPrefix(line, "---")
		if !header && (line[0] == '+' || line[0] == '-') {
			lines = append(lines, line[:1]+shortDigest(line[1:])[:6])
		}
	}
	return lines
}

// joinLines returns the value of Part.Lines.
func joinLines(lines []string) string {
	if len(lines) > maxLines {
		return ""
	}
	return strings.Join(lines, " ")
}

// amends is false only for a live change that leaves every part of the finding in place.
func amends(d *steps.Decision, a core.Action, f statefile.Finding) bool {
	if a.Kind != core.ActTry {
		return true
	}
	config := xslices.Find(f.Parts, func(p statefile.Part) bool { return p.Kind == statefile.PartConfig })
	if config == nil {
		return d.In.Seen[a.Machine].Config.ChangesKubernetes // A new version may need other settings.
	}
	if config.Lines == "" {
		return true
	}
	opposite := strings.NewReplacer("+", "-", "-", "+").Replace(config.Lines)
	return core.ContainsAny(linesOf(d.In.Seen[a.Machine].Config.Diff), strings.Fields(opposite))
}

// recordAmendments marks the findings whose change a call amends. The pods that this change killed no longer count.
func recordAmendments(d *steps.Decision, t *statefile.Trial, a core.Action) {
	m := t.Machines[a.Machine]
	for n, f := range t.Findings {
		if f.Machine != a.Machine || !amends(d, a, f) {
			continue
		}
		t.Findings[n].Amended = true
		if movesPods(f.Kind) {
			m.Before = xslices.Filter(m.Before, func(w statefile.Workload) bool { return w.Kind != f.Kind || w.Name != f.Name })
		}
	}
}

// runsAmendment is false while a machine runs exactly the suspect change, as after the rollback of its correction.
func runsAmendment(d *steps.Decision, t *statefile.Trial, f statefile.Finding) bool {
	if !f.Amended {
		return false
	}
	return slices.ContainsFunc(t.Machines[f.Machine].Parts, func(sent statefile.Part) bool {
		running := sent.To
		if sent.Kind == statefile.PartConfig {
			running = d.In.Seen[f.Machine].Config.ActiveSettings
		}
		return !slices.ContainsFunc(f.Parts, func(suspect statefile.Part) bool { return suspect.To == running })
	})
}

// movesPods reports whether a kind is that of an owner whose pods can run on any machine.
func movesPods(kind string) bool {
	return !slices.Contains([]string{workload.Machine, workload.Registry, workload.Device, workload.CSIDriver, workload.DaemonSet}, kind)
}

// vacated returns the reported findings of a machine whose failing pods have only left it, or were only just replaced.
func vacated(d *steps.Decision, t *statefile.Trial, scene regression.Scene, place regression.Place) (found []statefile.Finding) {
	for _, f := range findingsOf(t, place.Machine) {
		if !f.Phase.Reported() || runsAmendment(d, t, f) || reverted(f) {
			continue
		}
		if !movesPods(f.Kind) || f.Symptom == statefile.SymptomElsewhere {
			continue
		}
		_, exists := scene.Owners[subjectOf(f)]
		hasPod := slices.ContainsFunc(scene.Nodes[place.Name].Pods, func(pod workload.Pod) bool {
			settled := place.Heartbeat.Sub(pod.Created) >= settlingTime(d)
			return pod.Owner == subjectOf(f) && !pod.Leaving && settled
		})
		if exists && !hasPod {
			f.Message = fmt.Sprintf("%s %s failed on %s, and none of its pods has run there for %s since", f.Kind, f.Name, f.Machine, core.FormatDuration(settlingTime(d)))
			found = append(found, f)
		}
	}
	return found
}
