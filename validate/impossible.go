package validate

import (
	"cel.dev/cel-go/cel"

	"ichor.maesh.dev/internal/limit/celbound"
	"ichor.maesh.dev/schema"
)

const ruleImpossible = "impossible-condition"

// impossible finds the comparisons of a field with a value that the schema does not allow there.
func (c *compiler) impossible(part, source string, checked *cel.Ast) (faults []fault) {
	for _, comparison := range celbound.Comparisons(checked) {
		owner, name := c.set.named(checked.NativeRep().GetType(comparison.Owner)), comparison.Path[len(comparison.Path)-1]
		if owner == nil || owner.fields[name] == nil || comparison.Literal == "" { // An absent field can read as "".
			continue
		}
		if why := comparison.Outside(schema.Choices(owner.fields[name].field)); why != "" {
			at := checked.NativeRep().SourceInfo().GetStartLocation(comparison.ID)
			faults = append(faults, fault{part, offsetOf(source, at.Line(), at.Column()), why})
		}
	}
	return faults
}

func (e *Engine) impossibleInPolicies(fleet *schema.Fleet) (findings []Finding) {
	rules, _ := e.policyRules(fleet)
	for _, r := range rules {
		for _, found := range r.impossible {
			f := r.origin.finding(found.part, found.offset, "rule %s: %s", r.Name, found.text)
			f.Rule = ruleImpossible
			f.Severity = Error
			f.tolerated = true
			findings = append(findings, f)
		}
	}
	return findings
}
