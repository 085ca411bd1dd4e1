package operationcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
)

// signDraft signs the draft, and verifies the signature if the allowed signers are known.
func (r *RunOpRun) signDraft(ctx context.Context, signers *operation.AllowedSigners) (submit.Signature, error) {
	signer, err := Signer(ctx, r.App, &r.Flags.sign)
	if err != nil {
		return submit.Signature{}, err
	}
	signature, err := r.Sign(signer, signers, r.Clock.Now())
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
		fmt.Fprintf(r.Out, "Signed for %s by %s\n", r.Plan.Namespace, r.Clean(signedBy(r.App, signature.By)))
	case r.Verbose:
		fmt.Fprintf(r.Out, "Signed for %s with %s\n", r.Plan.Namespace, r.Clean(signingKey(signer)))
	default:
		fmt.Fprintf(r.Out, "Signed for %s\n", r.Plan.Namespace)
	}
	return signature, nil
}

// signedBy returns a signer's description, with the key that follows the name only for --verbose.
func signedBy(a *cli.App, description string) string {
	if a.Verbose {
		return description
	}
	name, _, _ := strings.Cut(description, " (")
	return name
}

// submitted names the operation, or its files for --verbose.
func (r *RunOpRun) submitted(path string) string {
	if r.Verbose {
		return r.Clean(path) + " and its signature"
	}
	return "operation " + r.Clean(r.Draft.Operation.Metadata.Name)
}

// printReceipt says where the operation went.
func (r *RunOpRun) printReceipt(ctx context.Context, receipt submit.Receipt) {
	switch r.route.Destination {
	case submit.Local:
		switch {
		case r.Flags.Follow.Follow:
			fmt.Fprintf(r.Out, "Committed %s\n", r.submitted(r.Draft.Path))
		case (worktree.Tree{Dir: r.workspace.Dir()}).IsLocal(ctx):
			fmt.Fprintln(r.Out, cli.CommittedLocally)
		default:
			fmt.Fprintln(r.Out, "Committed in the checkout, which the cluster follows; run 'ichor apply', unless an agent watches it.")
		}
	case submit.Checkout:
		fmt.Fprintf(r.Out, "Wrote %s and its signature; nothing was committed\n", r.Clean(receipt.Path))
		cli.PrintCommand(r.Out, "Commit both files unchanged and push them to the watched branch: git add %s %s%s",
			r.Clean(r.Draft.Path), r.Clean(r.Draft.Path), operation.SignatureSuffix)
	case submit.Inbox:
		if receipt.NotifyErr != nil {
			fmt.Fprintf(r.Err, "warning: %s; the agent finds the operation within an hour, or sooner if you rerun "+
				"this with write access there\n", receipt.NotifyErr)
		}
		fmt.Fprintf(r.Out, "Added %s to the inbox of %s\n", r.submitted(receipt.Path), r.Draft.Target.Cluster.Name())
		r.printNext()
	case submit.Git:
		r.afterPush(ctx, receipt)
	}
}

func (r *RunOpRun) afterPush(ctx context.Context, receipt submit.Receipt) {
	where := fmt.Sprintf("branch %s of %s", r.Branch, r.workspace.Server())
	if receipt.Commit == "" {
		fmt.Fprintf(r.Out, "Nothing to push: %s already contains %s\n", r.Clean(where), r.Clean(receipt.Path))
	} else {
		fmt.Fprintf(r.Out, "Pushed %.12s to %s: %s\n", receipt.Commit, r.Clean(where), r.submitted(receipt.Path))
	}
	if r.Branch != r.workspace.Watched {
		fmt.Fprintf(r.Out, "Merge it unchanged into the watched branch %s before %s\n",
			r.Clean(r.workspace.Watched), r.Draft.Operation.Spec.ExpiresAt.UTC().Format("2006-01-02T15:04:05Z"))
		return
	}
	// Without the new commit, the user's next push would be rejected.
	if dir := r.workspace.Dir(); dir != "" && receipt.Commit != "" && !(worktree.Tree{Dir: dir}).FastForward(ctx, r.Branch, receipt.Commit) {
		fmt.Fprintf(r.Out, "Run 'git pull --rebase --autostash' on %s before your next push\n", r.Clean(r.Branch))
	}
	r.printNext()
}

// printNext prints the command that follows the operation.
func (r *RunOpRun) printNext() {
	if r.Flags.Follow.Follow {
		return
	}
	if r.route.NoAgent && !r.route.Running {
		fmt.Fprintln(r.Out, "No agent is running; the next 'ichor apply' or agent runs it")
	} else if r.route.AgentDown {
		fmt.Fprintln(r.Out, "No agent is running; the operation waits for one")
	}
	state := cmp.Or(r.Flags.State.URL, "URL")
	name := r.Draft.Operation.Metadata.Name
	if resumed := r.Draft.Operation.Spec.Resume; resumed != nil {
		name = resumed.Operation
	}
	fmt.Fprintf(r.Out, "To watch progress, run 'ichor operation get %s --state %s --follow' or open the status page\n", name, r.Clean(state))
}
