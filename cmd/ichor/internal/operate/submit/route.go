package submit

import "ichor.maesh.dev/problem/remedy"

// Route is how an operation reaches whatever manages a cluster.
type Route struct {
	Destination Destination
	// Local is as in [WorkspaceOptions].
	Local bool
	// NoAgent means that 'ichor apply' manages the cluster, and Running that such a run is in progress.
	NoAgent, Running bool
	// AgentDown means that the cluster is left to an agent, and none is running.
	AgentDown bool
	// Alone means that such runs use a state on this host, so that no other computer can continue them.
	Alone bool
}

// Runner returns what applies the cluster's commits.
func (r Route) Runner() remedy.Runner {
	switch {
	case r.NoAgent:
		return remedy.NoAgent
	case r.Local:
		return remedy.LocalAgent
	}
	return remedy.Agent
}
