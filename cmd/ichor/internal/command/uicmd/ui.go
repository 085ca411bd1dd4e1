package uicmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/ssh"

	"ichor.maesh.dev/cmd/ichor/internal/agent/forge"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/setupcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/operator"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/talos"
)

type uiFlags struct {
	workspace cli.WorkspaceFlags
	state     cli.StateFlags
	signers   cli.SignerFlags
	sign      cli.OpSignFlags

	listen, branch, backupKeys, backupRoot, spool string
	viaState, readOnly                            bool
}

func UICommand(a *cli.App) *cobra.Command {
	f := &uiFlags{}
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Open the web UI, and sign operations from a browser",
		Long: `Serves the web UI on this machine and prints a link that signs in one browser. The UI reads the state,
and plans, signs and submits operations as the other commands do. It uses the current checkout, or else
the saved one. It does not need the Kubernetes API. Without an agent, it observes the machines and runs
the operations itself.

With --allowed-signers, a key that lacks permission is rejected before anything is submitted.
Logs, configs, downloads, restores and CA rotations need --age-identity.`,
		Example: "  ichor ui --state s3://ichor/prod\n  ichor ui --state s3://ichor/prod --branch operations",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return runUI(cmd.Context(), a, f)
		},
	}
	f.workspace.Add(cmd)
	f.state.Add(cmd)
	flags := cmd.Flags()
	f.signers.Add(flags)
	flags.StringVar(&f.sign.Key, "key", "", "private key to sign with, or a public key in the SSH agent (default: the agent's only key, or ~/.ssh/id_*)")
	flags.StringVar(&f.sign.Certificate, "certificate", "", "SSH certificate for the signing key")
	flags.StringVar(&f.listen, "listen", "127.0.0.1:0", "loopback address to listen on; port 0 picks a free one")
	flags.StringVar(&f.branch, "branch", "", "push to this branch, to be merged into the watched one")
	flags.BoolVar(&f.viaState, "via-state", false, "deliver operations through the state backend, if Git is unavailable or the branch is protected")
	flags.BoolVar(&f.readOnly, "read-only", false, "load no key, and offer no actions")
	flags.StringVar(&f.backupKeys, "s3-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, instead of the backup's")
	cli.AddBackupRoot(flags, &f.backupRoot)
	flags.StringVar(&f.spool, "spool", "", "private directory for temporary snapshot files (default: in the cache directory)")
	return cmd
}

func runUI(ctx context.Context, a *cli.App, f *uiFlags) error {
	if f.branch != "" && a.IsDefault("via-state") {
		f.viaState = false
	}
	if f.viaState && f.branch != "" {
		return failure.New(errors.New("--via-state and --branch cannot be combined"), "use one of them")
	}
	scrubber := scrub.New()
	store, err := f.state.Open(ctx, scrubber)
	if err != nil {
		return err
	}
	defer store.Close()
	// Report bad files, and ask for passphrases, while the user is still at the terminal.
	if _, err := f.state.Load(); err != nil {
		return err
	}
	if _, err := f.signers.Load(); err != nil {
		return err
	}
	openCheckout := statuscmd.OpenOnce(f.workspace.Repo, access.Scope{Paths: a.Paths})
	config := operator.Config{
		Address: f.listen, Announce: announceLogin(a), Store: store, IdentityFiles: f.state.Identities,
		Workspace: f.workspace.WorkspaceOptions, Branch: f.branch, AllowedSigners: f.signers.Load,
		Approver: setupcmd.UserName(ctx, a, f.workspace.Repo), Rules: sync.OnceValues(a.Engine),
		Observe: func(ctx context.Context, address string) talos.Observation {
			return setupcmd.ObserveCandidate(ctx, a, address)
		},
		Foreground: uiForeground{a, f, store, scrubber, openCheckout}, Kubeconfig: downloadKubeconfig(a, f), Support: downloadSupport(a, f),
		Scrubber: scrubber, Clock: a.Clock, Log: slog.New(scrubber.Handler(slog.NewTextHandler(screen.Verbatim(a.Err), nil))), Version: cli.ReadVersion().Version,
	}
	remote := f.workspace.Repo
	if checkout, err := openCheckout(); err == nil && !strings.Contains(remote, "://") {
		remote, _ = checkout.RemoteURL(f.workspace.Remote) // Without a remote, commits have no links.
		config.Head = statuscmd.HeadOptions(a, f.workspace.Repo, checkout)
	}
	config.CommitURL = forge.Config{Remote: remote}.CommitURL()
	config.ProtectedBranch = a.BranchIsProtected || f.branch != ""
	config.Workspace.Clock = a.Clock
	config.Workspace.Author = gitsource.Author{Name: a.Getenv("GIT_AUTHOR_NAME"), Email: a.Getenv("GIT_AUTHOR_EMAIL")}
	if f.viaState {
		config.Destination = submit.Inbox
	}
	if !f.readOnly {
		if config.Key, config.Restore, err = prepareSigning(ctx, a, f); err != nil {
			return err
		}
	}
	server, err := operator.Listen(config)
	if err != nil {
		return err
	}
	return server.Run(ctx)
}

// prepareSigning checks that there is a repository to submit to, and loads the key.
func prepareSigning(ctx context.Context, a *cli.App, f *uiFlags) (ssh.Signer, submit.RestoreSources, error) {
	restore := submit.RestoreSources{CredentialsFile: f.backupKeys, BackupRoot: f.backupRoot}
	workspace, err := a.OpenWorkspace(ctx, &f.workspace, false)
	if err != nil {
		return nil, restore, err
	}
	defer workspace.Close()
	restore.RecoverFlags = "--fleet " + remedy.Quote(cmp.Or(workspace.Dir(), "CHECKOUT")) + f.state.Typed() + cli.TypedBackupRoot(f.backupRoot)
	restore.SpoolDir, _ = cli.SpoolDir(f.spool) // Without one, the plan says that the snapshot was not inspected.
	key, err := operationcmd.Signer(ctx, a, &f.sign)
	if err != nil {
		return nil, restore, failure.New(err, "choose a key with --key, or use --read-only")
	}
	return key, restore, nil
}

// announceLogin returns a function that prints each login link.
func announceLogin(a *cli.App) func(string) {
	intro := "Open this link to sign in. It works once. Press Ctrl-C to stop."
	return func(url string) {
		fmt.Fprintf(a.Out, "%s\n\n  %s\n\n", intro, url)
		intro = "A browser signed in. To sign in another, open:"
	}
}
