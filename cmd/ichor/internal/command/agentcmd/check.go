package agentcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/preflight"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
)

// checkedFlags matches the flags that check shares with the agent.
var checkedFlags = regexp.MustCompile(`^(repo|branch|path|git-(.*-file|bearer|username|ca)|ssh-.*|known-hosts|state.*|age-identity|` +
	`.*-signers|single-agent|backup-(destination|root)|trust-maintenance-network|forge.*|(notify|heartbeat)-url-file)$`)

type checkFlags struct {
	agent                       AgentFlags
	fleet, cluster, key, output string
	timeout                     time.Duration
	notifyTest                  bool
}

func CheckCommand(a *cli.App) *cobra.Command {
	f := &checkFlags{}
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Test Git, buckets, identity, signers, clock and nodes",
		Long: `Tests what your commands need, and prints one line per check with a fix for each problem. If --repo
or agent.repo is set, it also tests what the agent needs; run it on the agent's host for that.

It writes a probe object to each bucket and does not change any machine. Exits 1 if a check fails.`,
		Example: "  ichor check\n  ichor check --cluster prod -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := forgetOtherAgent(a, cmd, f.agent.Git.URL); err != nil {
				return err
			}
			return runCheck(cmd.Context(), a, f)
		},
	}
	flags := cmd.Flags()
	NewAgentCommand(a, &f.agent).Flags().VisitAll(func(flag *pflag.Flag) {
		if checkedFlags.MatchString(flag.Name) {
			flags.AddFlag(flag)
		}
	})
	flags.StringVar(&f.fleet, "fleet", ".", "checkout to read if --repo is unset or unreachable")
	flags.StringVar(&f.cluster, "cluster", "", "check this cluster only")
	flags.StringVar(&f.key, "key", "", "SSH key that you sign with (default: your default SSH key)")
	flags.DurationVar(&f.timeout, "timeout", 30*time.Second, "time limit for each check")
	flags.BoolVar(&f.notifyTest, "notify-test", false, "send a test message to each URL of --notify-url-file")
	cli.AddOutput(flags, &f.output, "text", "json")
	return cmd
}

func runCheck(ctx context.Context, a *cli.App, f *checkFlags) error {
	if f.timeout <= 0 {
		return failure.New(errors.New("--timeout must be positive"), "use a duration such as 30s")
	}
	env, err := checkEnvironment(a, f)
	if err != nil {
		return err
	}
	git := f.agent.Git
	// A running agent holds the lock on its own cache.
	if git.Cache, err = os.MkdirTemp("", "ichor-check-"); err != nil {
		return err
	}
	defer os.RemoveAll(git.Cache)
	source, openErr := gitsource.Open(git, a.Clock)
	if openErr == nil {
		defer source.Close()
	}
	env.Revision = func(ctx context.Context) (*gitsource.Revision, error) {
		if openErr != nil {
			return nil, openErr
		}
		return source.Poll(ctx)
	}
	if env.Personal {
		own := &ownRepository{dir: f.fleet, branch: cmp.Or(git.Branch, cmp.Or(a.DefaultOf("watched")...)), prompts: a.Interactive}
		defer own.close()
		env.Revision = own.revision
	}
	var results []preflight.Result
	emit := func(r preflight.Result) {
		results = append(results, r)
		if r.Fix != "" {
			r.Message += " → " + r.Fix
		}
		if f.output == "text" && ctx.Err() == nil {
			fmt.Fprintf(a.Out, "%-4s  %-8s  %s\n", strings.ToUpper(string(r.Status)), r.Check, a.Clean(r.Message))
		}
	}
	problem, fix := watched.UnfollowedRemote(setup.Checkout(git.URL))
	preflight.Run(ctx, env, emit)
	if problem != "" {
		emit(preflight.Result{Check: "git", Status: preflight.Warn, Message: problem, Fix: fix})
	}
	f.checkReporting(ctx, env.Scrubber, emit)
	if err = ctx.Err(); err == nil && f.output == "json" {
		err = json.NewEncoder(a.Out).Encode(results)
	}
	if err == nil && slices.ContainsFunc(results, func(r preflight.Result) bool { return r.Status == preflight.Fail }) {
		return cli.ErrNo
	}
	return err
}

func checkEnvironment(a *cli.App, f *checkFlags) (env preflight.Environment, err error) {
	settings, scrubber := &f.agent, scrub.New()
	setup.HideGitSecrets(scrubber, settings.Git)
	backend := settings.State.Backend()
	places := keeper.Places{Identities: backend.IdentityLoader(), Scrubber: scrubber, Root: settings.BackupRoot}
	env = preflight.Environment{
		Paths: settings.Git.Paths, Cluster: f.cluster, SingleAgent: settings.single,
		Personal: settings.Git.URL == "", HasIdentity: len(settings.State.Identities) > 0, HasBackupRoot: settings.BackupRoot != "",
		Timeout: f.timeout, Clock: a.Clock, Scrubber: scrubber, SigningKey: cli.PublicKeyOf(cmp.Or(f.key, a.DefaultSSHKey())),
		OpenState: func(ctx context.Context) (objectstore.Store, error) {
			return backend.Open(ctx, scrubber, setup.ForProbe)
		},
		Backups: func(stateLocation string) keeper.Opener {
			places.StateLocation = stateLocation
			return &places
		},
		Identities: func() (*sealed.Identities, error) {
			if err := refuseInFleet(settings.Git.URL, settings.State.Identities...); err != nil {
				return nil, err
			}
			return places.Identities()
		},
		Signers: func() (*operation.AllowedSigners, error) {
			if err := refuseInFleet(settings.Git.URL, settings.Signers.Allowed, settings.Signers.Revoked); err != nil {
				return nil, err
			}
			return settings.Signers.Load()
		},
		Observe: func(ctx context.Context, bundle *secretbundle.Bundle, target talos.Target) talos.Observation {
			client := talos.NewClient(bundle, talos.ClientOptions{Clock: a.Clock, Scrubber: scrubber, ReadOnly: true})
			defer client.Close()
			return client.Observe(ctx, target)
		},
	}
	if _, err := gitsource.OpenCheckout(f.fleet); err == nil && f.fleet != "" {
		env.Checkout = os.DirFS(f.fleet)
	}
	if places.Own, err = keeper.ParseOwn(settings.backups); err != nil {
		return env, fmt.Errorf("--backup-destination: %w", err)
	}
	if settings.State.Credentials != "" {
		if places.Keys, err = backend.Keys(scrubber); err != nil {
			places.Own = nil // The state check reports the error. Do not fall back to other credentials.
		}
	}
	if env.Trusted, err = cli.ParseNetworks(settings.Trusted); err != nil {
		return env, err
	}
	env.Rules, err = a.Engine()
	return env, err
}

// refuseInFleet rejects files in a checkout of the repository: push access must not grant trust.
func refuseInFleet(repo string, files ...string) error {
	for _, file := range files {
		checkout, err := gitsource.OpenCheckout(filepath.Dir(localpath.Resolved(file)))
		if err != nil || file == "" || repo == "" {
			continue
		}
		if remote, _ := checkout.RemoteURL(""); remote == repo || filepath.Clean(checkout.Dir) == cmp.Or(fileurl.Native.Parse(repo), repo) {
			return failure.New(fmt.Errorf("%s is inside the fleet repository", file), "move it out of the checkout")
		}
	}
	return nil
}
