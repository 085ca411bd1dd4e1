package steps

import "ichor.maesh.dev/internal/problem/remedy"

// approveInstalled is needed because the command works only in maintenance mode.
var approveInstalled = remedy.Edit("set spec.approved: true on a machine that is already installed")

// ApproveAll are the remedies for a cluster without approved machines.
var ApproveAll = []remedy.Remedy{remedy.Run("ichor approve --all --cluster CLUSTER --push"), approveInstalled}

// Approve gives or renews the approval of a machine in maintenance mode.
func Approve(machines ...string) remedy.Remedy {
	return remedy.Run("ichor approve").Args(machines...).Flag("--cluster CLUSTER --push")
}
