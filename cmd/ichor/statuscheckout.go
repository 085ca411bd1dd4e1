package main

import (
	"os"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/gitsource"
)

func declaresClusters(checkout *gitsource.Checkout, paths []string) bool {
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return false
	}
	fleet, _ := access.LoadFleet(head.Tree, paths)
	return len(fleet.Clusters) > 0
}

// headOptions describes the checkout at dir, with commands that work in the working directory.
func (a *app) headOptions(dir string) localhead.Options {
	checkout, err := gitsource.OpenCheckout(dir)
	if err != nil || dir == "" {
		return localhead.Options{}
	}
	push := "push"
	if a.branchIsProtected {
		push += " origin HEAD:refs/heads/" + a.reviewBranch()
	}
	options := localhead.Options{Dir: dir, Paths: a.paths, Watched: watched.AgentWatches(a.getenv, dir), Apply: a.nextCommand("apply"), Push: "git " + push}
	options.Pull = "git pull"
	if here, err := os.Getwd(); err == nil && localpath.Resolved(here) == localpath.Resolved(checkout.Dir) {
		return options
	}
	options.Push = "git -C " + quoted(checkout.Dir) + " " + push
	options.Pull = "git -C " + quoted(checkout.Dir) + " pull"
	if a.typed["fleet"] == nil && dir != "." {
		options.Apply += " --fleet " + quoted(dir)
	}
	return options
}
