// Package recovery restores a cluster's etcd from a snapshot. It drives both the agent's live
// restores and disaster recovery, which needs only a snapshot, the secrets bundle and the machines:
// no agent, Kubernetes API or state.
//
// The next step is a pure function of the restore marker, the observed machines and the time. The
// marker is an authenticated object next to the snapshots. The driver updates it by
// compare-and-swap before each irreversible call, so an interrupted run can be resumed and only one
// of two concurrent runs continues. If the cluster's state is reachable, its lock limits other
// agents to observing.
//
// Only one machine recovers from the snapshot; no other may until that machine has been wiped. See
// docs/restore.md for the operator's guide.
package recovery
