package core

import "ichor.maesh.dev/statefile/clusterstate"

// Reasons of verdicts that several packages name.
const (
	ReasonEtcdSplit        = "EtcdSplit"
	ReasonManagedElsewhere = "ManagedElsewhere"
	ReasonAdopting         = "Adopting"
)

var standings = map[string]clusterstate.Standing{
	"Ready":                clusterstate.StandingReady,
	"Paused":               clusterstate.StandingPaused,
	"ShutDown":             clusterstate.StandingShutDown,
	"Configuring":          clusterstate.StandingInstalling,
	"ControlPlaneOverCap":  clusterstate.StandingOverCap,
	ReasonEtcdSplit:        clusterstate.StandingSplit,
	ReasonManagedElsewhere: clusterstate.StandingManagedElsewhere,
	ReasonAdopting:         clusterstate.StandingAdopting,
}

// Standing returns what later decisions need of a verdict on a cluster or a machine.
func (v Verdict) Standing() clusterstate.Standing { return standings[v.Reason] }

// WasSplit reports whether the last finished decision found more than one etcd cluster.
func WasSplit(s *clusterstate.State) bool { return s.Standing == clusterstate.StandingSplit }

// WasReady reports whether the last finished decision found the cluster Ready.
func WasReady(s *clusterstate.State) bool { return s.Standing == clusterstate.StandingReady }
