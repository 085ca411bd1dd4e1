package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
)

// signDraft signs the draft, and verifies the signature if the allowed signers are known.
func (r *runOpRun) signDraft(ctx context.Context, signers *operation.AllowedSigners) (submit.Signature, error) {
	signer, err := r.signer(ctx, &r.f.sign)
	if err != nil {
		return submit.Signature{}, err
	}
	signature, err := r.Sign(signer, signers, r.clock.Now())
	if ctx.Err() != nil {
		return submit.Signature{}, failure.New(errors.New("interrupted; nothing was pushed"), "")
	}
	if refused, ok := errors.AsType[*submit.RefusedError](err); ok {
		return submit.Signature{}, failure.Refuse(err, refusalRemedy(refused.Refusal.Reason))
	}
	switch {
	case err != nil:
		return submit.Signature{}, err
	case signers != nil:
		fmt.Fprintf(r.out, "Signed for %s by %s\n", r.Plan.Namespace, r.clean(r.signedBy(signature.By)))
	case r.verbose:
		fmt.Fprintf(r.out, "Signed for %s with %s\n", r.Plan.Namespace, r.clean(signingKey(signer)))
	default:
		fmt.Fprintf(r.out, "Signed for %s\n", r.Plan.Namespace)
	}
	return signature, nil
}

// signedBy returns a signer's description, with the key that follows the name only for --verbose.
func (a *app) signedBy(description string) string {
	if a.verbose {
		return description
	}
	name, _, _ := strings.Cut(description, " (")
	return name
}

// submitted names the operation, or its files for --verbose.
func (r *runOpRun) submitted(path string) string {
	if r.verbose {
		return r.clean(path) + " and its signature"
	}
	return "operation " + r.clean(r.Draft.Operation.Metadata.Name)
}

// printReceipt says where the operation went.
func (r *runOpRun) printReceipt(ctx context.Context, receipt submit.Receipt) {
	switch r.route.Destination {
	case submit.Local:
		switch {
		case r.f.follow.follow:
			fmt.Fprintf(r.out, "Committed %s\n", r.submitted(r.Draft.Path))
		case (worktree.Tree{Dir: r.workspace.Dir()}).IsLocal(ctx):
			fmt.Fprintln(r.out, committedLocally)
		default:
			fmt.Fprintln(r.out, "Committed in the checkout, which the cluster follows; run 'ichor apply', unless an agent watches it.")
		}
	case submit.Checkout:
		fmt.Fprintf(r.out, "Wrote %s and its signature; nothing was committed\n", r.clean(receipt.Path))
		printCommand(r.out, "Commit both files unchanged and push them to the watched branch: git add %s %s%s",
			r.clean(r.Draft.Path), r.clean(r.Draft.Path), operation.SignatureSuffix)
	case submit.Inbox:
		if receipt.NotifyErr != nil {
			fmt.Fprintf(r.err, "warning: %s; the agent finds the operation within an hour, or sooner if you rerun "+
				"this with write access there\n", receipt.NotifyErr)
		}
		fmt.Fprintf(r.out, "Added %s to the inbox of %s\n", r.submitted(receipt.Path), r.Draft.Target.Cluster.Name())
		r.printNext()
	case submit.Git:
		r.afterPush(ctx, receipt)
	}
}

func (r *runOpRun) afterPush(ctx context.Context, receipt submit.Receipt) {
	where := fmt.Sprintf("branch %s of %s", r.Branch, r.workspace.Server())
	if receipt.Commit == "" {
		fmt.Fprintf(r.out, "Nothing to push: %s already contains %s\n", r.clean(where), r.clean(receipt.Path))
	} else {
		fmt.Fprintf(r.out, "Pushed %.12s to %s: %s\n", receipt.Commit, r.clean(where), r.submitted(receipt.Path))
	}
	if r.Branch != r.workspace.Watched {
		fmt.Fprintf(r.out, "Merge it unchanged into the watched branch %s before %s\n",
			r.clean(r.workspace.Watched), r.Draft.Operation.Spec.ExpiresAt.UTC().Format("2006-01-02T15:04:05Z"))
		return
	}
	// Without the new commit, the user's next push would be rejected.
	if dir := r.workspace.Dir(); dir != "" && receipt.Commit != "" && !(worktree.Tree{Dir: dir}).FastForward(ctx, r.Branch, receipt.Commit) {
		fmt.Fprintf(r.out, "Run 'git pull --rebase' on %s before your next push\n", r.clean(r.Branch))
	}
	r.printNext()
}

// printNext prints the command that follows the operation.
func (r *runOpRun) printNext() {
	if r.f.follow.follow {
		return
	}
	if r.route.NoAgent && !r.route.Running {
		fmt.Fprintln(r.out, "No agent is running; the next 'ichor apply' or agent runs it")
	} else if r.route.AgentDown {
		fmt.Fprintln(r.out, "No agent is running; the operation waits for one")
	}
	state := cmp.Or(r.f.state.url, "URL")
	name := r.Draft.Operation.Metadata.Name
	if resumed := r.Draft.Operation.Spec.Resume; resumed != nil {
		name = resumed.Operation
	}
	fmt.Fprintf(r.out, "To watch progress, run 'ichor operation get %s --state %s --follow' or open the status page\n", name, r.clean(state))
}
