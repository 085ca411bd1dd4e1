package gate

import (
	"fmt"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/talos/render"
)

// contractClass is what a confirmed plan must list for a call. The gate refuses a call without one.
type contractClass int

const (
	// unlimited: the call reads, completes or undoes a permitted call, maintains etcd or Kubernetes
	// objects, or is made only by an operation, which the plan must have considered.
	unlimited contractClass = iota + 1
	// changes: the plan must change the machine in some way.
	changes
	// setsImage: the plan must list each Kubernetes component of the call.
	setsImage
	// stagesConfig and cordons: the plan must list the disruption that the call prepares for.
	stagesConfig
	cordons
	// The plan must list the disruptions of these classes.
	installsTalos
	installsAndReboots
	reboots
	shutsDown
	wipes
)

var disruptions = map[contractClass][]contract.Kind{
	installsTalos:      {contract.Install},
	installsAndReboots: {contract.Install, contract.Reboot},
	reboots:            {contract.Reboot},
	shutsDown:          {contract.Shutdown},
	wipes:              {contract.Wipe},
}

// DisruptionsOf returns the disruptions that a plan must list for a call.
func DisruptionsOf(a core.Action) (list []contract.Disruption) {
	for _, kind := range disruptions[CallSpecs[a.Kind].class] {
		list = append(list, contract.Disruption{Kind: kind, Machine: a.Machine, Operation: a.Operation})
	}
	return list
}

// StepsOf returns the steps of a Kubernetes upgrade that a plan must list for a call. The
// installer's image is none, because setting it only records an install.
func StepsOf(a core.Action) (list []contract.Step) {
	if CallSpecs[a.Kind].class != setsImage || a.Component == render.Talos {
		return nil
	}
	for component := range core.ImagesOf(a) {
		list = append(list, contract.Step{Machine: a.Machine, Component: string(component)})
	}
	return list
}

// requestsOf returns what a call needs from a contract.
func requestsOf(c Call) (requests []contract.Call) {
	a := c.Action
	flight := c.Base.FlightOf(a.Machine)
	request := contract.Call{
		Disruption: contract.Disruption{Machine: a.Machine, Operation: a.Operation},
		Boot:       a.Boot,
		Rollback:   flight.Rollback != nil,
	}
	need := func(kind contract.Kind) {
		request.Kind = kind
		requests = append(requests, request)
	}
	switch class := CallSpecs[a.Kind].class; class {
	case unlimited:
	case changes:
		if a.Operation == "" {
			need(contract.Change)
		}
	case setsImage:
		for _, step := range StepsOf(a) {
			request.Component = step.Component
			need(contract.Kubernetes)
		}
	case stagesConfig:
		request.Stages = true
		unstages := a.Digest == a.Facts["active"]
		if a.Operation == "" && !unstages {
			need(contract.Reboot)
		}
	case cordons:
		request.Prepares = true
		if flight.Node != nil && flight.Node.Installs == 0 {
			need(contract.Install)
		} else {
			need(contract.Reboot)
		}
	default:
		for _, kind := range disruptions[class] {
			need(kind)
		}
	}
	return requests
}

// refuseUnlisted refuses a call that the run's plan does not cover.
func (g *Gate) refuseUnlisted(c Call) error {
	if g.Contract == nil {
		return nil
	}
	for _, request := range requestsOf(c) {
		if err := g.Contract.Permit(request); err != nil {
			return fmt.Errorf("%s on %s is %w: %w", c.Action.Kind, c.Action.Machine, ErrRefused, err)
		}
	}
	return nil
}
