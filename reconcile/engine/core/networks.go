package core

import (
	"maps"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/statefile/clusterstate"
)

// NetworkChange is a change of the pod network, service network or DNS domain that would harm the
// objects in etcd. The zero value means that there is none.
type NetworkChange struct {
	// From and To identify the networks of the active and of the desired config.
	From, To string
	Refusal  string
}

// EtcdNeverHadData reports whether the state and the observations show that etcd has never had data.
func EtcdNeverHadData(in *Input) bool {
	for _, seen := range in.Seen {
		if seen.Etcd.Data == fact.Yes {
			return false
		}
	}
	record := in.State.Bootstrap
	if record == nil {
		return in.State.Origin == clusterstate.OriginNew
	}
	seen, _ := in.Observed(record.Machine)
	return record.Done.IsZero() && seen.Etcd.Data == fact.No
}

// AcceptNetworkChanges returns the observations without the refusals that protect no data: etcd has
// never had any, or the machine moves to the networks that etcd started with.
func AcceptNetworkChanges(in *Input) map[string]Seen {
	var accepted map[string]Seen
	var empty bool
	for name, seen := range in.Seen {
		change := seen.Config.Networks
		if change.Refusal == "" || change.Refusal != seen.Config.Unsafe {
			continue
		}
		if accepted == nil {
			accepted = maps.Clone(in.Seen)
			empty = EtcdNeverHadData(in)
		}
		catchesUp := change.From != change.To && change.To == in.State.InitialNetworks
		if empty || catchesUp {
			seen.Config.Unsafe = ""
			accepted[name] = seen
		}
	}
	if accepted == nil {
		return in.Seen
	}
	return accepted
}
