// Package trial keeps the record of a change, and checks that the workloads are no worse for it. It does no I/O.
//
// Before a change, Ichor records which workloads work, and whether a new pod starts (probe.go). Whatever works less
// well afterwards is a finding, and while there is a finding, the change is held. Ichor never asks which commit
// caused it. The held change is what Ichor was sending when it saw the finding (sent.go).
//
// The machines that have yet to get the held commit or its settings wait. Any other machine may take a newer commit,
// one at a time, and every machine may return to the config that it had before the trial (hold.go).
// No rule can let every fix pass and still protect the waiting machines, because the observations are the same
// until one is changed. A fix that is held therefore needs a user's acceptance, and is no reason for another rule.
//
// A hold ends in one of these ways:
//
//   - The workloads are seen to work again. What Ichor cannot see has not recovered (evidence.go). Nor has
//     what works only since another program overwrote a changed kernel setting (kernel.go).
//   - A user accepts the hold in Git, which ends the whole trial (accept.go).
//   - A user ignores the workload, turns the check off, or accepts or removes its machine (excuse.go).
//   - Git reverts the change. The finding is still reported, and holds again if the change returns (git.go).
//
// A pause ends no hold: it only stops changes to its machine. Nor does time: the timeout only fails the commit
// (phases.go). It starts again after an interruption, such as a reboot, and ignores commits (waits.go).
// Workloads that cannot be read hold a change too, and so do labels or taints that would leave a workload
// without a Node (stranding.go).
//
// Each decision calls [Follow] first, [Compare] before an admission, and [Track] once it has its calls.
package trial
