// Package reconcile is the agent. It fetches revisions, holds leases, and runs one loop per
// cluster: observe the machines, decide, store the next state, make at most one disruptive call.
//
// Another program can run the agent; see the example of [Open]. These names are stable:
//
//   - [Open], [RunIfChild], and [Options] without Setup and Config
//   - [Agent.Run], [Agent.Once], [Agent.Report] and [Agent.Close]
//   - Clusters of [Report], and Name and Ready of [ClusterReport]
//
// All other Go names in this module may change in any release.
//
// This package has the loop and its I/O. The rest is in the packages below it, most of them in the
// groups engine and report. These are the main ones, and each imports only those before it:
//
//	core       the input and result of a decision, and views of etcd and health
//	reclaim    which disks and partitions a signed wipe covers
//	activity   the table of what may run together
//	steps      checks and sequences that rollouts and operations share
//	canary     which machines test a config, and what they have proved
//	waves      which workers go together
//	virtualip  who holds the virtual IP, and moving it before an API server restarts
//	handover   the proof that a changed controller manager can lead
//	trial      the record of a change, and the check of its workloads
//	admit      whether a machine may be changed now
//	upgrade    Talos and Kubernetes upgrades
//	converge   the table of what the agent does on its own to match Git
//	ops        signed operations, one file per kind
//	intake     which signed files become operations
//	opplan     the plan that is shown before an operation is signed
//	events     what changed between two states, for the audit and the log
//	status     the status that commands and the web API show
//	verdicts   how each machine and the cluster stand after a decision
//	decide     one decision from start to end
//	gate       the checks, intent and delivery of a mutating call
//	forecast   repeated decisions on modelled machines, for plans
//	revisions  the commit that each cluster is on, and its validation
//	journal    what commits have changed, and which may be behind a failure
//
// Restores make their calls through package recovery.
package reconcile
