// Package validate checks a fleet and the changes between two revisions of it.
//
// Most checks are CEL rules. The built-in ones are defined in rules.yaml as a Policy, so users can
// read the rule that rejects a change; [Engine.Explain] returns its source. [New] compiles and
// type-checks them once. [Engine.Check] evaluates them on the old and proposed fleets and returns
// findings, each with a rule, position, cluster and a message that suggests a fix. Its only I/O is
// reading the files that the fleet references.
//
// Objects are identified by kind, cluster and name, so moving a file changes nothing. Without an
// old fleet, rules that compare revisions are skipped. A rule that fails to evaluate or exceeds its
// cost limit produces a finding and never passes.
//
// [Stops] groups findings by the clusters that they block, so that one cluster's errors do not
// affect others. See docs/rules.md for the rules and
// their environment.
package validate
