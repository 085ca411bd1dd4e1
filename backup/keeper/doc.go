// Package keeper is the backup controller. It takes, prunes and test-restores a cluster's snapshots
// on schedule and records the results in the cluster's state.
//
// A [Keeper] runs each TalosEtcdBackup independently of the reconcile loop: a backup only reads,
// takes no lock and never delays reconciliation. Unresponsive members or buckets delay other
// clusters only if they occupy all snapshot slots (see [Limits]), and only until they time out.
//
// The next step is a pure function of Git, the state and the time, so a restart neither skips nor
// repeats work. Each step is persisted first: the attempt before a member is called, the index
// entry before the upload, and the snapshots to prune before their deletion. After a crash, the
// next process finishes the interrupted work, or takes the snapshot again.
//
// The result is summarized in one status message per backup.
package keeper
