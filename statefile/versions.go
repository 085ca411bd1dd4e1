package statefile

// Each kind of object has its own schemaVersion, so that one format can change without the others.
// The state's is clusterstate.SchemaVersion.
const (
	// leaseVersion rises with the state's, although its fields are the same. An agent takes no newer lease, so
	// one that cannot read the states does not keep the shard from those that can.
	leaseVersion    = 2
	shardsVersion   = 1
	progressVersion = 1
	bellVersion     = 1
	historyVersion  = 1
)
