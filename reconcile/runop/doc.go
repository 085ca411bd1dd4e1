// Package runop implements `ichor run-op` and `ichor operation` apart from flags and terminal I/O. It
// resolves a request against a fleet, drafts and plans the operation, follows its progress, and
// lists operations from Git and the state.
//
// It does not sign or submit anything; see cmd/ichor/internal/operate/submit. Plans use [opplan.DescribeOperation]
// and package validate, so they agree with the agent and `ichor validate`.
package runop
