package main

import (
	"os"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/problem/remedy"
)

// checkoutOpener returns the same checkout, or the same error, on every call.
type checkoutOpener = func() (*access.Checkout, error)

func openOnce(dir string, scope access.Scope) checkoutOpener {
	return sync.OnceValues(func() (*access.Checkout, error) { return access.OpenCheckout(dir, scope) })
}

// headOptions describes the checkout around dir, which may be nil, with commands that work in the working directory.
func (a *app) headOptions(dir string, checkout *access.Checkout) localhead.Options {
	if checkout == nil {
		return localhead.Options{}
	}
	push := "push"
	if a.branchIsProtected {
		push += " origin HEAD:refs/heads/" + a.reviewBranch()
	}
	options := localhead.Options{Checkout: checkout, Watched: watched.AgentWatches(a.getenv, dir), Apply: a.nextCommand("apply"), Push: "git " + push}
	options.Pull = "git pull"
	if here, err := os.Getwd(); err == nil && localpath.Resolved(here) == localpath.Resolved(checkout.Dir) {
		return options
	}
	options.Push = "git -C " + remedy.Quote(checkout.Dir) + " " + push
	options.Pull = "git -C " + remedy.Quote(checkout.Dir) + " pull"
	if a.typed["fleet"] == nil && dir != "." {
		options.Apply += " --fleet " + remedy.Quote(dir)
	}
	return options
}

// headDescriber returns headOptions for a checkout that is opened later.
func (a *app) headDescriber() func(string, *access.Checkout) localhead.Options {
	return func(dir string, checkout *access.Checkout) localhead.Options { return a.headOptions(dir, checkout) }
}
