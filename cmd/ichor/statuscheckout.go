package main

import (
	"cmp"
	"os"

	"ichor.maesh.dev/cmd/ichor/internal/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/watched"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
)

// defaultCheckout returns the fleet that contains the working directory, or else the checkout that
// was saved for the state.
func (a *app) defaultCheckout(state string) string {
	if checkout, err := gitsource.OpenCheckout("."); err == nil && declaresClusters(checkout) {
		if fleet, _ := loadTree(".", a.paths...); len(fleet.Clusters) > 0 {
			return "." // The repository may hold several fleets.
		}
		return checkout.Dir
	}
	config, err := userconfig.Load(a.getenv)
	if err != nil || config.Differs("state", state) {
		return "."
	}
	return cmp.Or(watched.SavedCheckout(config), ".")
}

func declaresClusters(checkout *gitsource.Checkout) bool {
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return false
	}
	fleet, _ := schema.Load(head.Tree, []string{"."})
	return len(fleet.Clusters) > 0
}

// headOptions describes the checkout at dir, with commands that work in the working directory.
func (a *app) headOptions(dir string) localhead.Options {
	checkout, err := gitsource.OpenCheckout(dir)
	if err != nil {
		return localhead.Options{}
	}
	push := "push"
	if a.branchIsProtected {
		push += " origin HEAD:refs/heads/" + a.reviewBranch()
	}
	options := localhead.Options{Dir: dir, Watched: watched.AgentWatches(a.getenv, dir), Apply: a.nextCommand("apply"), Push: "git " + push}
	if here, err := os.Getwd(); err == nil && localpath.Resolved(here) == localpath.Resolved(checkout.Dir) {
		return options
	}
	options.Push = "git -C " + quoted(checkout.Dir) + " " + push
	if a.typed["fleet"] == nil && dir != "." {
		options.Apply += " --fleet " + quoted(dir)
	}
	return options
}
