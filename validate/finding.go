package validate

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
)

// Severity determines whether a finding is blocking.
type Severity string

// The severities.
const (
	Error   Severity = "error"
	Warning Severity = "warning"
)

// Rules that callers handle specially.
const (
	// RuleSchema reports decode problems.
	RuleSchema = "schema"
	// RuleSecret reports a plaintext secret in the repository. No content of such a file is
	// displayed.
	RuleSecret = "secret-in-clear"
	// RuleApprovalCap rejects a change only before it is merged. The agent holds the approvals
	// instead.
	RuleApprovalCap = "approval-cap"
	// RulePolicy reports policies that cannot be evaluated.
	RulePolicy = "policy"
	// RuleNotYet rejects a single document whose kind is decoded but not acted on.
	RuleNotYet = "not-yet"
)

// Finding is a rule violation with its position and a suggested fix. Its JSON form is stable.
type Finding struct {
	Rule     string   `json:"rule"`
	Severity Severity `json:"severity"`
	schema.Position
	Kind string `json:"kind,omitempty"`
	Name string `json:"name,omitempty"`
	// Cluster is the cluster that the finding belongs to; empty when it belongs to none.
	Cluster string `json:"cluster,omitempty"`
	Message string `json:"message"`
	// failed says that the rule could not be evaluated.
	failed bool
	// cause is the message of a finding about configs without the machine names.
	cause string
	doubt doubt
	// fingerprint distinguishes secrets that have the same cause.
	fingerprint uint64
	// tolerated is set if a running cluster may have the mistake.
	tolerated bool
	// existing is set if the base has the same finding.
	existing bool
}

// Inherited reports whether the finding is a warning that the base has too, so that the change did not cause it.
func (f Finding) Inherited() bool { return f.existing && f.Severity == Warning }

// Tolerated reports whether a running cluster may have the mistake. It is a warning if the base has
// it too. Without a base, it must not stop a cluster, which may have run with it.
func (f Finding) Tolerated() bool { return f.tolerated }

// MarshalJSON includes empty fields, so that consumers can rely on every key being present.
func (f Finding) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Rule     string   `json:"rule"`
		Severity Severity `json:"severity"`
		File     string   `json:"file"`
		Line     int      `json:"line"`
		Column   int      `json:"column"`
		Kind     string   `json:"kind"`
		Name     string   `json:"name"`
		Cluster  string   `json:"cluster"`
		Message  string   `json:"message"`
	}{f.Rule, f.Severity, f.File, f.Line, f.Column, f.Kind, f.Name, f.Cluster, f.Message})
}

// String formats the finding as "file:line:col: severity: rule: message", omitting unknown parts.
func (f Finding) String() string {
	var place strings.Builder
	if f.File != "" {
		place.WriteString(f.File + ":")
		if f.Line > 0 {
			fmt.Fprintf(&place, "%d:", f.Line)
			if f.Column > 0 {
				fmt.Fprintf(&place, "%d:", f.Column)
			}
		}
		place.WriteString(" ")
	}
	return fmt.Sprintf("%s%s: %s: %s", place.String(), f.Severity, f.Rule, f.Message)
}

// FromProblems converts decode problems to findings.
func FromProblems(problems []schema.Problem) []Finding {
	findings := make([]Finding, 0, len(problems))
	for _, p := range problems {
		findings = append(findings, Finding{
			Rule: RuleSchema, Severity: Error, Position: p.Position,
			Kind: p.Kind, Name: p.Name, Cluster: p.Cluster, Message: p.Message,
		})
	}
	return findings
}

// Sort orders findings by position, then rule, then message.
func Sort(findings []Finding) {
	slices.SortStableFunc(findings, func(a, b Finding) int {
		return cmp.Or(
			cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Rule, b.Rule), cmp.Compare(a.Message, b.Message),
		)
	})
}

// RuleBothSides reports an object that both a branch and its base changed.
const RuleBothSides = "changed-on-both-sides"

const RuleRecipients = "recipients"
