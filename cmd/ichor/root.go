package main

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/validate"
)

// app is what every command is given: where to print, what time it is, and the environment.
type app struct {
	*terminal
	clock  clock.WithTickerAndDelayedExecution
	getenv func(string) string
	// releaseSignals has Ctrl-C and SIGTERM end the process at once from then on; nil where nobody holds them.
	releaseSignals func()
	// rules compiles the built-in rules; validate.NewForOnce unless it is given.
	rules func() (*validate.Engine, error)
	// commandTree builds all commands anew, to find the flags of another one.
	commandTree func() *cobra.Command
	// configured lists the flags that the config file set.
	configured []string
	// ignoresConfig is set if the config file is for another fleet than the flags select.
	ignoresConfig bool
	// fleet is where the command reads the fleet. It is the zero value if there is none.
	fleet locate.Fleet
	// stateIsShared is set if the checkout has a shared state that the user has not saved.
	stateIsShared bool
	// branchIsProtected is set if the user has saved the route through the state.
	branchIsProtected bool
	// paths are the saved directories of the fleet, from the top of its checkout.
	paths []string
	// typed is the result of typedFlags, and asYAML is set if JSON output must become YAML.
	typed  map[string][]string
	asYAML bool
	// verbose prints every step, message and table.
	verbose bool
}

// engine returns the built-in rules. Each is compiled on first use, because a command needs few of them.
func (a *app) engine() (*validate.Engine, error) {
	compile := a.rules
	if compile == nil {
		compile = validate.NewForOnce
	}
	engine, err := compile()
	if err != nil {
		return nil, failure.New(err, "this is a bug in ichor; please report it")
	}
	return engine, nil
}

// async begins something, and gives what waits for it.
func async[T any](do func() (T, error)) func() (T, error) {
	once := sync.OnceValues(do)
	go func() { _, _ = once() }()
	return once
}

// onlyReads says that a command writes nothing and leaves nothing behind, so that Ctrl-C may end it at once, wherever it is.
func (a *app) onlyReads() {
	if a.releaseSignals != nil {
		a.releaseSignals()
	}
}

// execute runs one command line and gives the exit code.
func (a *app) execute(ctx context.Context, args []string) int {
	root := a.rootCommand()
	args = slices.Clone(args)
	for n := range args {
		args[n] = fileurl.Native.ExpandHome(args[n], userconfig.Home(a.getenv))
	}
	root.SetArgs(args)
	root.SetIn(a.in)
	root.SetOut(a.data()) // Cobra prints completion scripts there.
	root.SetErr(a.err)
	if err := root.ExecuteContext(ctx); err != nil {
		return a.fail(interruption(ctx, err))
	}
	return exitOK
}

func (a *app) rootCommand() *cobra.Command {
	a.commandTree = func() *cobra.Command { return (&app{terminal: a.terminal, getenv: a.getenv}).rootCommand() }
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
			sealed.UseTerminal(a.keyTerminal(cmd))
			if err := a.fillFlags(cmd); err != nil {
				return err
			}
			if err := cmp.Or(useNodeProxy(cmd), a.checkOutput(cmd)); err != nil {
				return err
			}
			if err := a.findFleet(cmd, args); err != nil {
				return err
			}
			a.offerSharedState(cmd)
			a.branchIsProtected = cmd.Flags().Lookup("state") != nil && slices.Equal(a.defaultOf("via-state"), []string{"true"})
			return nil
		},
	}
	addNodeProxy(root)
	root.PersistentFlags().BoolVar(&a.verbose, "verbose", a.verbose, "print every detail of plans, progress and status")
	root.Flags().Bool("version", false, "print the version")
	root.RunE = func(cmd *cobra.Command, _ []string) error {
		if asked, _ := cmd.Flags().GetBool("version"); asked {
			return a.printVersion("text")
		}
		return cmd.Help()
	}
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return failure.New(err, "see '"+cmd.CommandPath()+" --help'")
	})
	root.AddCommand(a.commands()...)
	alignCommands(root)
	a.completeClusters(root)
	hinted(root)
	acceptDays(root)
	a.groupHelp(root)
	return root
}

// hinted has every command name its help where its arguments make no sense, and has those that only hold others refuse a
// name that isn't among these instead of showing their help as if all was well.
func hinted(cmd *cobra.Command) {
	args := cmd.Args
	if args == nil && cmd.HasSubCommands() {
		args = func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return &unknownCommandError{holder: cmd, name: args[0]}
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
				return mistyped(cmd, given, err)
			}
			return nil
		}
	}
	for _, child := range cmd.Commands() {
		hinted(child)
	}
}

// commands lists every command.
func (a *app) commands() []*cobra.Command {
	return []*cobra.Command{
		a.agentCommand(),
		a.applyCommand(),
		a.approveCommand(),
		a.auditCommand(),
		a.backupCommand(a.backupNowCommand()),
		a.checkCommand(),
		a.clusterCommand(),
		a.configCommand(),
		a.discoverCommand(),
		a.etcdCommand(),
		a.historyCommand(),
		a.importCommand(),
		a.initCommand(),
		a.kubeconfigCommand(),
		a.manifestsCommand(),
		a.migrateCommand(),
		a.nodeCommand(),
		a.operationsCommand(),
		a.planCommand(),
		a.policyCommand(),
		a.renderCommand(),
		a.restoreCommand(),
		a.runOpCommand(),
		a.schemaCommand(),
		a.schematicCommand(),
		a.secretsCommand(),
		a.stateCommand(),
		a.statusCommand(),
		a.supportCommand(),
		a.talosconfigCommand(),
		a.uiCommand(),
		a.validateCommand(),
		a.versionCommand(),
	}
}

// pathArgument returns a command's optional path, which defaults to the working directory.
func pathArgument(args []string) string {
	if len(args) == 0 {
		return "."
	}
	return args[0]
}
