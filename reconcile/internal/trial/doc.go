// Package trial keeps the record of a change, and checks that the workloads are no worse for it. It does no I/O.
//
// Whatever is worse than the baseline is a finding, and findings hold the change (hold.go). So does a
// failed read, until one succeeds. A finding stops holding in one of these ways:
//
//   - A comparison no longer has it, because the workload has recovered or was deleted (compare.go).
//   - Before the timeout, the workload gets a new template, or its failing pods leave the machine. Afterwards,
//     leaving is enough only once the machine has got a change that amends the suspect one (amend.go).
//   - A user has ignored it, turned the check off, or accepted, paused or removed its machine (excuse.go).
//   - Git has reverted all of its parts. It then stays reported, and holds again if a part returns (git.go).
//     A finding after a manifest sync alone has no part to revert.
//
// A finding that begins during a long wait for others is only Noticed, and holds once it is two minutes old.
//
// Time alone ends no hold: the timeout only fails the commit (phases.go). A correction does not end
// one either, but may pass it on the way to the damaged machines.
//
// A change that would leave a workload without a Node is held before it starts, for as long as that is so (stranding.go).
//
// Each decision calls [Follow] first, [Compare] before an admission, and [Track] once it has its calls.
package trial
