package schema

// Policy is a set of user-defined rules.
type Policy struct {
	APIVersion string     `json:"apiVersion"`
	Kind       string     `json:"kind"`
	Metadata   ObjectMeta `json:"metadata"`
	Spec       PolicySpec `json:"spec"`
	Source     Source     `json:"-"`
}

// PolicySpec lists rules.
type PolicySpec struct {
	// Rules are evaluated independently.
	Rules []Rule `json:"rules"`
}

// Rule is one check, in CEL. The built-in rules have the same form.
type Rule struct {
	// Name identifies the rule in findings.
	Name string `json:"name" is:"label"`
	// Scope is the type of self: cluster, machine, backup or operation.
	Scope string `json:"scope" is:"scope"`
	// Field is the path of the field that a finding points at ("spec.approved"). The default is the whole object.
	Field string `json:"field,omitempty" is:"line"`
	// When is a CEL expression. The rule applies only to objects for which it is true.
	When string `json:"when,omitempty" is:"expression"`
	// Expr is a CEL expression that must be true for the rule to pass.
	Expr string `json:"expr" is:"expression"`
	// Message is a CEL expression that returns the finding's message.
	Message string `json:"message" is:"expression"`
	// Severity is error (the default) or warning.
	Severity string `json:"severity,omitempty" is:"severity"`
}

// PolicyTest holds test cases for a policy. Only `ichor policy test` runs them.
type PolicyTest struct {
	APIVersion string         `json:"apiVersion"`
	Kind       string         `json:"kind"`
	Metadata   ObjectMeta     `json:"metadata"`
	Spec       PolicyTestSpec `json:"spec"`
	Source     Source         `json:"-"`
}

// PolicyTestSpec lists cases.
type PolicyTestSpec struct {
	// PolicyRef names the policy to test, which must be in the same directory or below it.
	PolicyRef PolicyRef `json:"policyRef"`
	// Cases are run independently.
	Cases []PolicyCase `json:"cases"`
}

// PolicyRef names a policy.
type PolicyRef struct {
	// Name is the policy's metadata.name.
	Name string `json:"name" is:"label"`
}

// PolicyCase is a set of objects and the findings expected for them.
type PolicyCase struct {
	// Name describes the case.
	Name string `json:"name" is:"line"`
	// Old lists the objects before the change. Without it, rules that need a base are skipped.
	Old []map[string]any `json:"old,omitempty"`
	// New lists the objects after the change. Missing required fields are filled in.
	New []map[string]any `json:"new"`
	// Expect lists all expected findings. An empty list means that every rule passes.
	Expect []ExpectedFinding `json:"expect"`
}

// ExpectedFinding is a finding that a case must produce.
type ExpectedFinding struct {
	// Rule is the name of the rule that fails.
	Rule string `json:"rule" is:"label"`
	// Name is the metadata.name of the rejected object. By default any object matches.
	Name string `json:"name,omitempty" is:"label"`
	// Message is a substring of the finding's message. By default any message matches.
	Message string `json:"message,omitempty" is:"line"`
}
