package statefile

// Each kind of object has its own schemaVersion, so that one format can change without the others.
// The state's is clusterstate.SchemaVersion.
const (
	leaseVersion    = 1
	shardsVersion   = 1
	progressVersion = 1
	bellVersion     = 1
	historyVersion  = 1
)
