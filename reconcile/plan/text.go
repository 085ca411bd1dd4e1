package plan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/validate"
)

// WriteText writes the plan as text: the summary, the changed settings, the steps in order, then the config diffs.
func (r *Report) WriteText(w io.Writer) error { return r.write(w, w, false) }

// WriteTextAndDiffs is WriteText with another writer for the diffs, which must not be wrapped.
func (r *Report) WriteTextAndDiffs(w, diffs io.Writer) error { return r.write(w, diffs, false) }

// WriteBrief writes the plan as text with a line for each machine or wave, and without the config diffs.
func (r *Report) WriteBrief(w io.Writer) error { return r.write(w, w, true) }

// summaryRepeatsHeadline reports whether the headline of the only cluster would follow the summary, and say the same.
func (r *Report) summaryRepeatsHeadline() bool {
	if len(r.Clusters) != 1 || len(r.Findings)+len(r.Notes)+len(r.Edits) > 0 {
		return false
	}
	return strings.HasPrefix(r.Summary, r.Clusters[0].headline(r))
}

func (r *Report) write(w, diffs io.Writer, brief bool) error {
	var b strings.Builder
	for _, c := range r.Clusters {
		for _, line := range c.dataLoss() {
			fmt.Fprintln(&b, line)
		}
	}
	if !brief || !r.summaryRepeatsHeadline() {
		fmt.Fprintf(&b, "%s\n", r.Summary)
	}
	caused := slices.DeleteFunc(slices.Clone(r.Findings), validate.Finding.Inherited)
	for _, f := range caused {
		fmt.Fprintf(&b, "  %s\n", printable.Text(f.String()))
	}
	if inherited := len(r.Findings) - len(caused); inherited > 0 {
		fmt.Fprintf(&b, "  not shown: %s that the base has too; 'ichor validate --strict' lists them\n", plural.Count(inherited, "warning"))
	}
	writeEdits(&b, "", r.Warnings, r.Edits, brief)
	for _, note := range r.Notes {
		fmt.Fprintf(&b, "  note: %s\n", note)
	}
	var err error
	written := 0
	flush := func(to io.Writer) {
		if err == nil {
			_, err = io.WriteString(to, b.String()[written:])
		}
		written = b.Len()
	}
	for _, c := range r.Clusters {
		c.writeText(&b, r, brief)
		if brief {
			continue
		}
		for _, d := range c.diffs() {
			fmt.Fprintf(&b, "\n  config of %s:\n", d.who)
			flush(w)
			for line := range strings.Lines(d.text) {
				fmt.Fprintf(&b, "    %s\n", strings.TrimRight(line, "\n"))
			}
			flush(diffs)
		}
	}
	flush(w)
	if err != nil {
		return fmt.Errorf("write the plan: %w", err)
	}
	return nil
}

func (c *Cluster) writeText(b *strings.Builder, r *Report, brief bool) {
	if b.Len() > 0 {
		b.WriteString("\n")
	}
	fmt.Fprintf(b, "cluster %s: %s\n", c.Name, c.headline(r))
	var steps, lines []string
	if brief {
		steps, lines = c.briefSteps(), c.briefLines()
	} else {
		steps, lines = c.stepLines(), c.lines()
	}
	for _, refused := range c.refusals(r) {
		fmt.Fprintf(b, "  refused: %s\n", refused)
	}
	writeEdits(b, c.Name, c.Warnings, c.Edits, brief)
	for _, g := range c.settingGroups() {
		fmt.Fprintf(b, "  settings of %s:\n    %s\n", list(g.machines), strings.Join(g.parts, "\n    "))
	}
	for n, line := range steps {
		fmt.Fprintf(b, "  %d. %s\n", n+1, line)
	}
	for _, line := range lines {
		fmt.Fprintf(b, "  - %s\n", line)
	}
	if estimate := c.estimateLine(); estimate != "" {
		fmt.Fprintf(b, "  %s\n", estimate)
	}
	for _, note := range c.Notes {
		fmt.Fprintf(b, "  note: %s\n", note)
	}
	if brief && slices.ContainsFunc(c.Machines, func(m Machine) bool { return m.Diff != "" }) {
		b.WriteString("  --verbose shows the config diff\n")
	}
}

// refusals are what refuses a cluster: by the rule alone where the finding stands above.
func (c *Cluster) refusals(r *Report) []string {
	var lines []string
	for _, refused := range c.Refused {
		rule, _, _ := strings.Cut(refused, ": ")
		if slices.Contains(r.Rules(), rule) {
			refused = "by " + rule
		}
		lines = xslices.AppendNew(lines, refused)
	}
	return lines
}

// headline says how a cluster is changed.
func (c *Cluster) headline(r *Report) string {
	switch {
	case len(c.Refused) > 0:
		return c.Message
	case c.Change == "removed":
		return c.Message
	case c.Change == "same" && c.Unfinished:
		return unfinished
	case c.Change == "same" && len(r.Edits) > 0:
		return "its machines and documents are unchanged"
	case c.Change == "same":
		return "nothing would change"
	}
	text := c.Counts.summary(0, countOwnEffects(c.Edits), len(warningLines(c.Warnings)))
	if c.Change == "new" {
		text = "new cluster; " + text
	}
	if c.Unfinished {
		text = unfinished + "; " + text
	}
	if c.TakesControl {
		text = "observe mode ends, and Ichor takes control; " + text
	}
	return text
}

// stepLines are the steps in words. That a tried config is kept goes without a line of its own.
func (c *Cluster) stepLines() []string {
	var lines []string
	last := map[string]string{}
	for _, s := range c.Steps {
		tried := last[s.Machine] == "config-try"
		if last[s.Machine] = s.Action; s.Action == "config-confirm" && tried {
			continue
		}
		line := s.Sentence
		if s.Refused != "" {
			line = fmt.Sprintf("%s: %s", s.Action, s.Refused)
		}
		lines = append(lines, line)
	}
	return lines
}

// lines are what else there is to say: reboots, machines that are not changed, versions, etcd, backups, operations.
func (c *Cluster) lines() []string {
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for n, wave := range c.Waves {
		add("wave %d of %d: %s", n+1, len(c.Waves), strings.Join(wave, ", "))
	}
	for n, r := range c.Reboots {
		line := fmt.Sprintf("reboot %d of %d, %s", n+1, len(c.Reboots), r.Machine)
		if r.Message != "" {
			line += ": " + r.Message
		}
		lines = append(lines, line)
	}
	return append(lines, c.otherLines(true)...)
}

// otherLines are the lines that are not about waves and reboots. routine includes those that only confirm that all is well.
func (c *Cluster) otherLines(routine bool) (lines []string) {
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	for _, m := range c.Machines {
		if m.isLeftOut() {
			add("%s (%s): %s", m.Name, m.Reason, m.Message)
		}
	}
	lines = append(lines, c.notInEffect()...)
	var unasked []string
	for _, m := range c.Machines {
		l := m.Live
		switch {
		case l == nil:
		case m.isLeftOut() && (m.Reason == "Unreachable" || m.Reason == "ManagedElsewhere"): // Its line above has the same cause.
		case l.Problem == "" && l.DryRunMessage == wouldBeLogged:
			unasked = append(unasked, m.Name)
		case l.Problem != "", l.DryRun == "refused", l.DryRun == "unknown", l.DryRunMessage != "":
			add("%s is %s: %s", m.Name, cmp.Or(l.Stage, l.Mode), joined("; ", l.Problem, dryRunText(l)))
		}
	}
	if len(unasked) > 0 {
		add("no dry run was sent to %s: %s", list(unasked), wouldBeLogged)
	}
	lines = append(lines, c.volumeLines()...)
	if n := c.dryRuns(); n > 0 && routine {
		add("successful dry runs: %d", n)
	}
	if len(c.Etcd.Joins)+len(c.Etcd.Removed) > 0 || c.Etcd.Bootstrap != "" {
		add("etcd will have %s: %s", plural.Count(len(c.Etcd.Members), "member"), list(c.Etcd.Members))
	}
	for _, d := range c.Backups {
		if routine || d.Change == "new" { // The edits have the others.
			add("backup %s is %s: %s", d.Name, d.Change, d.Sentence)
		}
	}
	for _, o := range c.Operations {
		add("%s", c.operationLine(o))
	}
	if c.Reason == "Paused" || c.Reason == "OriginUnknown" || c.Reason == "Locked" || c.Reason == "BootstrapRefused" {
		add("cluster status (%s): %s", c.Reason, c.Message)
	}
	return lines
}

// isLeftOut reports whether the plan cannot change the machine, and its message says why.
func (m Machine) isLeftOut() bool {
	if m.Outcome == OutcomeWaiting {
		return m.Message != "" && !slices.Contains([]string{"Ready", "UpgradePending", "Ahead"}, m.Reason)
	}
	return m.Outcome == OutcomeUnknown || m.Outcome == OutcomeUnmanaged
}

func (c *Cluster) dryRuns() int {
	return xslices.Count(c.Machines, func(m Machine) bool { return m.Live != nil && m.Live.DryRun == "ok" })
}

func dryRunText(l *Live) string {
	if l.DryRun == "" || l.DryRun == "ok" || l.DryRunMessage == "" {
		return ""
	}
	result := map[string]string{"not-sent": "no dry run was sent", "refused": "it refused the dry run", "unknown": "the dry run had no result"}[l.DryRun]
	return result + ": " + l.DryRunMessage
}

// notInEffect lists the changes that the rollout does not bring into effect, grouping machines.
func (c *Cluster) notInEffect() []string {
	var shared sharedTexts
	add := func(machine, format, detail string) {
		if detail != "" {
			shared.add(machine, fmt.Sprintf(format, detail))
		}
	}
	for _, m := range c.Machines {
		if m.Reason == "UpgradePending" || m.Reason == "Ahead" {
			add(m.Name, "("+m.Reason+"): %s", m.Message)
		}
		add(m.Name, "(UpgradePending): %s", m.AtUpgrade)
		add(m.Name, "(NotInEffect): %s", m.Never)
	}
	return xslices.Map(shared.groups, func(group *sharedText) string { return list(group.machines) + " " + group.String() })
}

// WriteJSON writes the plan as indented JSON.
func (r *Report) WriteJSON(w io.Writer) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(r); err != nil {
		return fmt.Errorf("write the plan: %w", err)
	}
	return nil
}

// Rules returns the distinct names of the rules that reject the change.
func (r *Report) Rules() []string {
	var rules []string
	for _, f := range r.Findings {
		if f.Severity == "error" && !slices.Contains(rules, f.Rule) {
			rules = append(rules, f.Rule)
		}
	}
	return rules
}
