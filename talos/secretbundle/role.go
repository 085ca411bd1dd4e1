package secretbundle

// Role is the Talos API role of a client certificate.
type Role string

// The roles for which Ichor issues certificates, from least to most privileged.
const (
	// RoleReader is for observation.
	RoleReader Role = "os:reader"
	// RoleEtcdBackup is for snapshots, which a reader may not take.
	RoleEtcdBackup Role = "os:etcd:backup"
	// RoleOperator is for reboot, shutdown and defragmentation.
	RoleOperator Role = "os:operator"
	// RoleAdmin is for the calls of the gate, and for reading configs and boot IDs.
	RoleAdmin Role = "os:admin"
)
