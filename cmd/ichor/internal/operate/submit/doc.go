// Package submit prepares operations and delivers them to the agent.
//
// A caller opens a [Workspace] and calls [Prepare]. It shows the resulting [Proposal], collects the
// confirmations that the plan requires, calls [Proposal.Sign], and then [Submit].
//
// The package does not print, prompt or hold a signing key. Errors that have a suggested fix wrap
// a failure.Error. Text can quote the repository or a machine, so callers must escape it.
package submit
