// Package trial keeps the record of a change, and checks that the workloads are no worse for it. It does no I/O.
//
// Whatever is worse than the baseline is a finding, and findings hold the change (hold.go). A hold
// ends when each of its findings has ended in one of these ways:
//
//   - A comparison no longer has it: the workload has recovered, or a user has deleted it (compare.go).
//   - A user has ignored it, turned the check off, or accepted, paused or removed its machine (excuse.go).
//   - Git has reverted all of its parts. It then stays reported, and holds again if a part returns (git.go).
//
// Time alone ends no hold: the timeout only fails the commit (phases.go). A correction does not end
// one either, but may pass it on the way to the damaged machines.
//
// Each decision calls [Follow] first, [Compare] before an admission, and [Track] once it has its calls.
package trial
