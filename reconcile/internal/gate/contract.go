package gate

import (
	"fmt"

	"ichor.maesh.dev/internal/contract"
	"ichor.maesh.dev/reconcile/internal/core"
)

var disruptions = map[core.ActionKind][]contract.Kind{
	core.ActFirstConfig:   {contract.Install},
	core.ActInstall:       {contract.Install},
	core.ActLegacyUpgrade: {contract.Install, contract.Reboot},
	core.ActReboot:        {contract.Reboot},
	core.ActShutdown:      {contract.Shutdown},
	core.ActReset:         {contract.Wipe},
	core.ActResetMachine:  {contract.Wipe},
	core.ActWipeDisks:     {contract.Wipe},
}

// DisruptionsOf returns what a plan must list for a call.
func DisruptionsOf(a core.Action) (list []contract.Disruption) {
	for _, kind := range disruptions[a.Kind] {
		list = append(list, contract.Disruption{Kind: kind, Machine: a.Machine, Operation: a.Operation})
	}
	return list
}

// refuseUnlisted refuses a disruption, or the staging or cordon before one, that the run's plan did not list.
func (g *Gate) refuseUnlisted(c Call) error {
	if g.Contract == nil {
		return nil
	}
	a := c.Action
	flight, needed := core.FlightOf(c.Base, a.Machine), DisruptionsOf(a)
	if a.Kind == core.ActCordon && flight.Component == nil {
		needed = []contract.Disruption{{Kind: contract.Reboot, Machine: a.Machine, Operation: a.Operation}}
		if flight.Node != nil && flight.Node.Installs == 0 {
			needed[0].Kind = contract.Install
		}
	}
	stages := a.Kind == core.ActStage && a.Digest != a.Facts["active"] && a.Operation == ""
	if stages {
		needed = []contract.Disruption{{Kind: contract.Reboot, Machine: a.Machine}}
	}
	for _, d := range needed {
		if err := g.Contract.Permit(contract.Call{Disruption: d, Boot: a.Boot, Prepares: a.Kind == core.ActCordon, Stages: stages, Rollback: flight.Rollback != nil}); err != nil {
			return fmt.Errorf("%s on %s is %w: %w", a.Kind, a.Machine, ErrRefused, err)
		}
	}
	return nil
}
