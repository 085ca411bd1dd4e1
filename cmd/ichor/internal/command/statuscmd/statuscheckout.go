package statuscmd

import (
	"os"
	"sync"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/problem/remedy"
)

// CheckoutOpener returns the same checkout, or the same error, on every call.
type CheckoutOpener = func() (*access.Checkout, error)

func OpenOnce(dir string, scope access.Scope) CheckoutOpener {
	return sync.OnceValues(func() (*access.Checkout, error) { return access.OpenCheckout(dir, scope) })
}

// HeadOptions describes the checkout around dir, which may be nil, with commands that work in the working directory.
func HeadOptions(a *cli.App, dir string, checkout *access.Checkout) localhead.Options {
	if checkout == nil {
		return localhead.Options{}
	}
	push := "push"
	if a.BranchIsProtected {
		push += " origin HEAD:refs/heads/" + a.ReviewBranch()
	}
	options := localhead.Options{Checkout: checkout, Watched: watched.AgentWatches(a.Getenv, dir), Apply: a.NextCommand("apply"), Push: "git " + push}
	options.Pull = "git pull"
	if here, err := os.Getwd(); err == nil && localpath.Resolved(here) == localpath.Resolved(checkout.Dir) {
		return options
	}
	options.Push = "git -C " + remedy.Quote(checkout.Dir) + " " + push
	options.Pull = "git -C " + remedy.Quote(checkout.Dir) + " pull"
	if a.Typed["fleet"] == nil && dir != "." {
		options.Apply += " --fleet " + remedy.Quote(dir)
	}
	return options
}

// HeadDescriber returns headOptions for a checkout that is opened later.
func HeadDescriber(a *cli.App) func(string, *access.Checkout) localhead.Options {
	return func(dir string, checkout *access.Checkout) localhead.Options { return HeadOptions(a, dir, checkout) }
}
