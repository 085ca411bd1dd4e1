package steps

import (
	"slices"

	"ichor.maesh.dev/problem/remedy"
)

// approveInstalled is needed because the command works only in maintenance mode.
var approveInstalled = remedy.Edit("set spec.approved: true on a machine that is already installed")

// ApproveAll are the remedies for a cluster without approved machines.
var ApproveAll = []remedy.Remedy{remedy.Run("ichor approve --all --cluster CLUSTER --push"), approveInstalled}

// Approve gives or renews the approval of one or more machines in maintenance mode.
func Approve(machines ...string) remedy.Remedy {
	command := remedy.Run("ichor approve %s --cluster CLUSTER --push", machines[0])
	command.Steps[0].Command = slices.Insert(command.Steps[0].Command, 3, machines[1:]...)
	return command
}
