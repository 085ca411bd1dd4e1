package agentcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/setting"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
)

// AgentFlags are the agent's command line.
type AgentFlags struct {
	State       cli.StateFlags
	Git         gitsource.Config
	interval    time.Duration
	Once        bool
	shards      int
	single      bool
	Trusted     []string
	logFormat   string
	LogLevel    string
	TimeScale   float64
	AllowRewind bool
	Spool       string
	// backups are the destinations for which the agent's own keys serve.
	backups []string
	// BackupRoot is the directory below which backups may be stored.
	BackupRoot string
	Signers    cli.SignerFlags
	commits    cli.CommitFlags
	// Existing are operations that are run although they were there when a state was made anew, node the Kubernetes Node that this
	// agent runs on.
	Existing []string
	node     string
	web      webFlags
	report   ReportFlags
	// served are the shards whose leases this agent may take; empty means all.
	served []int
	// Clone, if set, replaces the directory of the clone in the cache.
	Clone string
	// Checkout, if set, supplies the commits that are no longer on the branch.
	Checkout *gitsource.Checkout
	// RunLog, if set, receives a copy of the log.
	RunLog io.Writer
}

func AgentCommand(a *cli.App) *cobra.Command { return NewAgentCommand(a, &AgentFlags{}) }

func NewAgentCommand(a *cli.App, f *AgentFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "agent --repo URL --state URL --age-identity FILE",
		Short: "Run the agent that reconciles clusters with Git",
		Long: `Polls the repository and reconciles each cluster independently. On SIGTERM or Ctrl-C, the agent
waits for calls in progress and exits.

Operations run only if signed by a key in --allowed-signers. Anyone who can push to the branch
controls the clusters, unless --verify-commits requires every commit to be signed.

With --once, it reconciles once. It exits 0 if all clusters are Ready, 1 if any is not, and 2 if the
repository or state is unavailable.`,
		Example: `  ichor agent --repo https://git.example.com/fleet.git --git-token-file token \
    --state s3://ichor/prod --age-identity agent.key --trust-maintenance-network 10.0.0.0/24`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return RunAgent(cmd.Context(), a, f, func(ctx context.Context, agent *reconcile.Agent) error { return agentOnce(ctx, a, agent) })
		},
	}
	f.State.Add(cmd)
	f.addGit(cmd)
	f.web.add(cmd)
	flags := cmd.Flags()
	f.report.add(flags)
	flags.StringVar(&f.report.heartbeatFile, "heartbeat-url-file", "", "file with a monitor's URL, which is requested each minute while the agent works and can notify")
	flags.StringVar(&f.report.externalURL, "external-url", "", "URL of the web UI, for links in notifications and commit statuses (default: from --oidc-redirect-url)")
	flags.BoolVar(&f.Once, "once", false, "reconcile every cluster once and exit")
	flags.IntVar(&f.shards, "shards", 1, "number of shards; must be the same for all agents of a state")
	flags.IntSliceVar(&f.served, "shard", nil, "serve only this shard, counted from 0 (may be repeated; default: all)")
	flags.BoolVar(&f.single, "single-agent", false, "allow a backend without conditional writes; no other agent may use this state")
	flags.StringSliceVar(&f.Trusted, "trust-maintenance-network", nil,
		"CIDR in which new machines are configured without a fingerprint (may be repeated)")
	flags.StringVar(&f.Spool, "spool", "", "private directory for temporary snapshot files (default: in the cache directory)")
	flags.StringArrayVar(&f.backups, "backup-destination", nil,
		"s3://BUCKET/PREFIX where backups without credentials may use the agent's (may be repeated)")
	cli.AddBackupRoot(flags, &f.BackupRoot)
	f.Signers.Add(flags)
	f.commits.Add(flags)
	flags.StringSliceVar(&f.Existing, "run-existing-operations", nil,
		"run this operation even though it predates the cluster's state (may be repeated)")
	flags.StringVar(&f.node, "node-name", "", "NODE or CLUSTER/NODE that the agent runs on, if it is inside a managed cluster")
	flags.StringVar(&f.logFormat, "log-format", "text", "text or json")
	flags.StringVar(&f.LogLevel, "log-level", "info", "minimum level to log: debug, info, warn or error")
	flags.Float64Var(&f.TimeScale, "time-scale", 1, "speed-up factor, for simulated machines only")
	return cmd
}

func (f *AgentFlags) addGit(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Git.URL, "repo", "", "URL of the fleet repository: https://, ssh:// or file://")
	flags.StringVar(&f.Git.Branch, "branch", "", "branch to watch (default: the server's default branch; for a checkout, the one first watched)")
	flags.StringSliceVar(&f.Git.Paths, "path", nil, "repository directory that contains the fleet (may be repeated; default: all)")
	flags.DurationVar(&f.interval, "interval", time.Minute, "time between Git polls, with 10% jitter")
	flags.StringVar(&f.Git.Cache, "cache", "", "directory for the clone and cached state (default: in your cache directory)")
	cli.AddGitCredentials(flags, &f.Git)
	flags.BoolVar(&f.AllowRewind, "allow-rewind", false, "accept one force-pushed revision")
}

// RunAgent runs the agent until ctx ends or, if f.once is set, passes it to once.
func RunAgent(ctx context.Context, a *cli.App, f *AgentFlags, once func(context.Context, *reconcile.Agent) error) error {
	scrubber := scrub.New()
	log, err := logger(a, f.logFormat, f.LogLevel, scrubber)
	if err != nil {
		return err
	}
	if f.RunLog != nil {
		log = copyLog(log, f.RunLog, scrubber)
	}
	networks, err := f.check()
	if err != nil {
		return err
	}
	reporter, err := f.newReporter(a.Clock, log, scrubber)
	if err != nil {
		return err
	}
	start := &agentStart{flags: f, app: a, log: log, scrubber: scrubber, page: &page{}}
	options, err := start.options(networks)
	if err != nil {
		return err
	}
	f.connectReporter(reporter, &options.Config)
	agent, err := reconcile.Open(ctx, options)
	if err != nil {
		start.page.close()
		if ctx.Err() != nil && !f.Once {
			return nil // The agent was stopped while it waited.
		}
		return err
	}
	defer agent.Close()
	defer start.page.close()
	defer f.startReporter(ctx, reporter, agent.Report)()
	if f.Once {
		return once(ctx, agent)
	}
	start.page.attach(agent, start.store, start.source)
	return agent.Run(ctx)
}

// check refuses flags that can't be, and gives the networks that are trusted.
func (f *AgentFlags) check() ([]netip.Prefix, error) {
	if err := f.commits.Check(&f.Signers); err != nil {
		return nil, err
	}
	networks, err := cli.ParseNetworks(f.Trusted)
	if err != nil {
		return nil, err
	}
	if f.Git.URL == "" {
		return nil, failure.New(errors.New("no repository specified"), "set --repo URL")
	}
	if f.shards < 1 || f.shards > statefile.MaxShards {
		return nil, failure.New(fmt.Errorf("--shards %d is out of range", f.shards), fmt.Sprintf("use a number from 1 to %d", statefile.MaxShards))
	}
	return networks, f.checkServedShards()
}

func (f *AgentFlags) checkServedShards() error {
	if f.Once && len(f.served) > 0 {
		return failure.New(errors.New("--shard cannot be used with --once"), "omit --shard; --once reconciles every cluster")
	}
	for _, shard := range f.served {
		if shard < 0 || shard >= f.shards {
			return failure.New(fmt.Errorf("--shard %d is out of range", shard), fmt.Sprintf("use 0 to %d, or correct --shards", f.shards-1))
		}
	}
	return nil
}

// recoverFlags are those with which 'ichor restore --recover-cluster' reaches the same state and opens the same files.
func (f *AgentFlags) recoverFlags() string {
	checkout := "CHECKOUT"
	if f.Checkout != nil {
		checkout = remedy.Quote(f.Checkout.Dir)
	}
	text := "--fleet " + checkout + f.State.Typed() + cli.TypedBackupRoot(f.BackupRoot)
	if f.TimeScale != 1 {
		text += " --time-scale " + strconv.FormatFloat(f.TimeScale, 'g', -1, 64)
	}
	return text
}

func agentOnce(ctx context.Context, a *cli.App, agent *reconcile.Agent) error {
	report, err := agent.Once(ctx)
	if err != nil {
		return failure.New(err, "")
	}
	if len(report.Clusters) == 0 && report.Git != "" {
		return failure.Refuse(errors.New(report.Git), "see docs/security.md#signed-commits for how to sign commits")
	}
	if len(report.Clusters) == 0 {
		return failure.Refuse(errors.New("the repository contains no TalosCluster"), "create one with 'ichor init'")
	}
	current := status.Status{}
	for _, c := range report.Clusters {
		fmt.Fprintln(a.Out, a.Clean(fmt.Sprintf("%s: %s: %s", c.Name, c.Ready.Reason, c.Ready.Message)))
		one := c.Status(a.Clock.Now())
		current.Clusters = append(current.Clusters, one)
		for _, line := range one.Findings() {
			fmt.Fprintln(a.Err, a.Clean(line))
		}
	}
	if current.Verdict() == status.VerdictOK {
		return nil
	}
	return failure.Refuse(errors.New("the fleet does not match the repository"), "see the messages above, or run 'ichor status'")
}

// logger writes the agent's log to standard error, scrubbed.
func logger(a *cli.App, format, level string, scrubber *scrub.Scrubber) (*slog.Logger, error) {
	lowest, err := setting.ParseLogLevel(level)
	if err = cmp.Or(err, setting.CheckLogFormat(format)); err != nil {
		return nil, err
	}
	options := &slog.HandlerOptions{Level: lowest}
	var handler slog.Handler = slog.NewTextHandler(screen.Verbatim(a.Err), options)
	if format == "json" {
		handler = slog.NewJSONHandler(screen.Verbatim(a.Err), options)
	}
	return slog.New(scrubber.Handler(handler)), nil
}

// copyLog returns a logger that also writes to a file, scrubbed and from the info level up.
func copyLog(log *slog.Logger, file io.Writer, scrubber *scrub.Scrubber) *slog.Logger {
	return slog.New(slog.NewMultiHandler(log.Handler(), scrubber.Handler(slog.NewTextHandler(file, nil))))
}
