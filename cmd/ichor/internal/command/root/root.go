package root

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/accesscmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/agentcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/applycmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/backupcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/diagnosecmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/restorecmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/secretscmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/setupcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/statuscmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/uicmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/validatecmd"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
)

// Execute runs one command line and gives the exit code.
func Execute(ctx context.Context, a *cli.App, args []string) int {
	root := Command(a)
	args = slices.Clone(args)
	for n := range args {
		args[n] = fileurl.Native.ExpandHome(args[n], userconfig.Home(a.Getenv))
	}
	root.SetArgs(args)
	root.SetIn(a.In)
	root.SetOut(a.Data()) // Cobra prints completion scripts there.
	root.SetErr(a.Err)
	if err := root.ExecuteContext(ctx); err != nil {
		return a.Fail(cli.Interruption(ctx, err))
	}
	return cli.ExitOK
}

// Command builds the tree of all commands.
func Command(a *cli.App) *cobra.Command {
	a.CommandTree = func() *cobra.Command { return Command(&cli.App{Terminal: a.Terminal, Getenv: a.Getenv}) }
	root := &cobra.Command{
		Use:   "ichor",
		Short: "Manage Talos Linux clusters from a Git repository",
		Long: `Ichor manages Talos Linux clusters from YAML in a Git repository. An agent validates each commit,
applies it through the Talos API, and stores its state in S3 or a directory.

Start with 'ichor init', or with 'ichor import' for an existing cluster.

Every flag has an environment variable: --age-identity is ICHOR_AGE_IDENTITY. 'ichor config' saves
defaults. Commands exit 0 on success, 1 if a check fails or a request is refused, and 2 if they
cannot run.`,
		Example: `  ichor init fleet --cluster lab --control-plane cp-1=10.0.0.11 --save-config --commit
  cd fleet
  ichor approve --all --push
  ichor apply
  ichor status`,
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			sealed.UseTerminal(a.KeyTerminal(cmd))
			if err := a.FillFlags(cmd); err != nil {
				return err
			}
			if err := cmp.Or(cli.UseNodeProxy(cmd), a.CheckOutput(cmd)); err != nil {
				return err
			}
			if err := a.FindFleet(cmd, args); err != nil {
				return err
			}
			a.OfferSharedState(cmd)
			a.BranchIsProtected = cmd.Flags().Lookup("state") != nil && slices.Equal(a.DefaultOf("via-state"), []string{"true"})
			return nil
		},
	}
	cli.AddNodeProxy(root)
	root.PersistentFlags().BoolVar(&a.Verbose, "verbose", a.Verbose, "print every detail of plans, progress and status")
	root.Flags().Bool("version", false, "print the version")
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if asked, _ := cmd.Flags().GetBool("version"); asked {
			return a.PrintVersion("text")
		}
		return cmd.Help()
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return failure.New(err, "see '"+cmd.CommandPath()+" --help'")
	})
	root.AddCommand(commands(a)...)
	cli.AlignCommands(root)
	a.CompleteClusters(root)
	hinted(root)
	acceptDays(root)
	groupHelp(a, root)
	return root
}

// hinted has every command name its help where its arguments make no sense, and has those that only hold others refuse a
// name that isn't among these instead of showing their help as if all was well.
func hinted(cmd *cobra.Command) {
	args := cmd.Args
	if args == nil && cmd.HasSubCommands() {
		args = func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &cli.UnknownCommandError{Holder: cmd, Name: args[0]}
			}
			return nil
		}
		if cmd.RunE == nil {
			cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
		}
	}
	if args != nil {
		cmd.Args = func(cmd *cobra.Command, given []string) error {
			if err := args(cmd, given); err != nil {
				return cli.Mistyped(cmd, given, err)
			}
			return nil
		}
	}
	for _, child := range cmd.Commands() {
		hinted(child)
	}
}

// commands lists every command.
func commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{
		agentcmd.AgentCommand(a),
		applycmd.ApplyCommand(a),
		setupcmd.ApproveCommand(a),
		statuscmd.AuditCommand(a),
		backupcmd.BackupCommand(a, operationcmd.BackupNowCommand(a)),
		agentcmd.CheckCommand(a),
		operationcmd.ClusterCommand(a),
		configCommand(a),
		setupcmd.DiscoverCommand(a),
		operationcmd.EtcdCommand(a),
		statuscmd.HistoryCommand(a),
		setupcmd.ImportCommand(a),
		setupcmd.InitCommand(a),
		accesscmd.KubeconfigCommand(a),
		secretscmd.ManifestsCommand(a),
		secretscmd.MigrateCommand(a),
		operationcmd.NodeCommand(a),
		operationcmd.OperationsCommand(a),
		validatecmd.PlanCommand(a),
		validatecmd.PolicyCommand(a),
		validatecmd.RenderCommand(a),
		restorecmd.RestoreCommand(a),
		operationcmd.RunOpCommand(a),
		validatecmd.SchemaCommand(a),
		setupcmd.SchematicCommand(a),
		secretscmd.SecretsCommand(a),
		statuscmd.StateCommand(a),
		statuscmd.StatusCommand(a),
		diagnosecmd.SupportCommand(a),
		accesscmd.TalosconfigCommand(a),
		uicmd.UICommand(a),
		validatecmd.ValidateCommand(a),
		a.VersionCommand(),
	}
}
