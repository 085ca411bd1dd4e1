package clusterstate

// SharedWait records that a cluster waits for the one in spec.rollout.after, because files that both use have changed.
type SharedWait struct {
	// Base is the last commit for which the cluster did not wait.
	Base string `json:"base"`
	// Files have changed since, and have yet to succeed in the other cluster.
	Files []string `json:"files"`
}

// SucceededFiles records the files with which a cluster's commits have succeeded. Clusters that name it in
// spec.rollout.after read it.
type SucceededFiles struct {
	// Digests has an entry for each file of the last successful commit. The last digest is that of its content
	// in that commit, and the others are those of earlier successes.
	Digests map[string][]string `json:"digests,omitempty"`
}
