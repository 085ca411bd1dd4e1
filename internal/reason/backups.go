package reason

// backups are the reasons of backups.
var backups = []Info{
	{"Succeeded", None, 0, "The newest snapshot is recent, and the last attempt succeeded", "", ""},
	{"Pending", Progress, 0, "The first snapshot is being taken", "", ""},
	{"WaitingForBootstrap", Progress, 0, "etcd is not bootstrapped yet", "", ""},
	{"WaitingForEtcd", Progress, 0, "No etcd member can provide a snapshot yet", "", ""},
	{"RestoreInProgress", Progress, 0, "A restore suspends snapshots, drills and pruning", "", ""},
	{"Paused", Notice, NeedsOperator, "The cluster is paused in Git", "remove the annotation ichor.maesh.dev/paused to continue", ""},
	{"Suspended", Notice, NeedsOperator, "The backup is suspended in Git", "set spec.suspend to false to continue", ""},
	{"ShutDown", Notice, 0, "The cluster is shut down", "", ""},
	{"ManagedElsewhere", Fault, NeedsOperator, "Another Ichor instance manages a control plane", "stop the other agent, then run 'ichor run-op adopt-cluster --cluster CLUSTER'", "operations/adopt.md"},
	{"EtcdSplit", Fault, NeedsOperator, "The control planes form several etcd clusters", "follow the status of the cluster", ""},
	{"Failed", Fault, 0, "The last attempt failed; the message starts with member (etcd), spool (the disk of the agent) or store (the bucket)", "if this persists, fix the cause in the message", ""},
	{"Stale", Critical, 0, "The newest snapshot is older than 2.5 intervals", "fix the cause in the message, then run 'ichor backup now BACKUP --cluster CLUSTER'", ""},
	{"CredentialsUnreadable", Fault, NeedsOperator, "The credentials are missing, malformed or not encrypted to the agent", "correct them, and run 'ichor check --cluster CLUSTER'", "secrets.md#rotating-s3-credentials"},
	{"DestinationUnusable", Fault, NeedsOperator, "A permission is missing, or the state is stored there", "correct the destination, and run 'ichor check --cluster CLUSTER'", "stores.md#permissions"},
	{"IndexForged", Critical, NeedsOperator, "The index failed authentication, so backups stop", "check who can write to the bucket, and restore the last valid etcd-index.json", "threats.md#bucket-access"},
	{"SnapshotsMissing", Fault, NeedsOperator, "Snapshots or the index were deleted or replaced", "check who can write to the bucket", "threats.md#bucket-access"},
	{"ForeignSnapshots", Fault, NeedsOperator, "Snapshots of another cluster are under the prefix, so pruning stops", "move them away, or give this backup its own prefix", ""},
	{"ClockBehind", Fault, 0, "The newest snapshot or the state is dated in the future", "correct the clock of the agent", ""},
	{"DrillFailed", Critical, NeedsOperator, "A snapshot could not be restored", "drill an older snapshot with 'ichor backup drill SNAPSHOT --cluster CLUSTER --backup BACKUP', and check the disks of the members", "backups.md#check-a-backup"},
}
