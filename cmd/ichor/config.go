package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
)

func (a *app) configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Show or change your default flags",
		Long: `The config file holds default flag values for one fleet. It is ichor/config.yaml in your config
directory (~/.config on Linux). Set ICHOR_CONFIG to an absolute path to use another file, or to
"none" to use no file. Ichor never looks for it in the fleet repository.

Flags override ICHOR_* variables, which override the file. A command that is given a different
--state, or a different repository for the agent, ignores the whole file.

"checkout" is the fleet checkout that 'ichor status' and 'ichor ui' use from other directories. The other
keys are flag names. Those that start with "agent." are only for 'ichor agent', 'apply' and 'check':
`,
	}
	for row := range slices.Chunk(userconfig.Keys(), 4) {
		cmd.Long += "\n  " + strings.Join(row, "  ")
	}
	set := func(_ *cobra.Command, args []string) error { return a.setConfig(args[0], args[1:]) }
	cmd.AddCommand(
		&cobra.Command{Use: "set KEY VALUE...", Short: "Set a default", Args: cobra.MinimumNArgs(2), ValidArgs: userconfig.Keys(), RunE: set,
			Example: "  ichor config set state s3://ichor-state/fleet\n  ichor config set agent.ssh-key ~/.ssh/deploy_key"},
		&cobra.Command{Use: "unset KEY", Short: "Remove a default", Args: cobra.ExactArgs(1), ValidArgs: userconfig.Keys(), RunE: set},
		&cobra.Command{Use: "view", Short: "Print the file's path and values", Args: cobra.NoArgs,
			RunE: func(*cobra.Command, []string) error { return a.viewConfig() }},
	)
	return cmd
}

func (a *app) setConfig(key string, values []string) error {
	config, err := userconfig.Load(a.getenv)
	if err != nil {
		return err
	}
	checkout := savedCheckout(config)
	if err := config.Set(key, values...); err != nil {
		return err
	}
	// Pointing the agent at a server must not lose the only record of the checkout.
	if key == "agent.repo" && checkout != "" && savedCheckout(config) == "" {
		if err := config.Set("checkout", checkout); err != nil {
			return err
		}
	}
	// Reject a value that the flag cannot parse now, rather than when the agent starts.
	if flag := a.agentCommand().Flags().Lookup(userconfig.Flag(key)); flag != nil && len(values) > 0 {
		if err := setFlag(flag, values); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	return config.Save()
}

func (a *app) viewConfig() error {
	config, err := userconfig.Load(a.getenv)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.out, "# %s\n", a.clean(cmp.Or(config.Path, "no config file is in use")))
	for _, key := range userconfig.Keys() {
		if values := config.Get(key); len(values) > 0 {
			if strings.HasSuffix(key, "-url-file") && userconfig.HasURL(values[0]) {
				values = []string{"(hidden: a URL instead of a file)"}
			}
			fmt.Fprintf(a.out, "%s: %s\n", key, a.clean(strings.Join(values, ", ")))
		}
	}
	return nil
}

// flagsFromConfig fills the flags that are still unset from the config file.
func (a *app) flagsFromConfig(cmd *cobra.Command) error {
	flags := map[string]*pflag.Flag{}
	for _, key := range userconfig.Keys() {
		name := userconfig.Flag(key)
		if flag := cmd.Flags().Lookup(name); flag != nil && (name == key || slices.Contains([]string{"agent", "apply", "check"}, cmd.Name())) {
			flags[key] = flag
		}
	}
	if top := strings.Fields(cmd.CommandPath() + " help")[1]; slices.Contains(offlineCommands, top) {
		delete(flags, "node-proxy") // Every command has the flag, but these must work with a broken config file.
	}
	if len(flags) == 0 {
		return nil
	}
	config, err := userconfig.Load(a.getenv)
	if err != nil {
		return cannot(err, "correct the config file, or set ICHOR_CONFIG=none")
	}
	// Another fleet must not inherit this one's state, credentials or signers.
	for _, key := range []string{"state", "agent.repo"} {
		if flag := flags[key]; flag != nil && flag.Changed && config.Differs(key, flag.Value.String()) {
			fmt.Fprintf(a.err, "Ignoring %s: it is for a different --%s.\n", a.clean(config.Path), flag.Name)
			return nil
		}
	}
	for key, flag := range flags {
		if values := config.Get(key); len(values) > 0 && !flag.Changed {
			// FlagSet.Set marks the flag as given; setFlag then stores a list without splitting it.
			if err := cmp.Or(cmd.Flags().Set(flag.Name, values[0]), setFlag(flag, values)); err != nil {
				return fmt.Errorf("%s: %s: %w", config.Path, key, err)
			}
			a.configured = append(a.configured, flag.Name)
		}
	}
	return nil
}

func setFlag(flag *pflag.Flag, values []string) error {
	if list, ok := flag.Value.(pflag.SliceValue); ok {
		return list.Replace(values)
	}
	return flag.Value.Set(values[0])
}

// isDefault reports whether the environment or the config file sets a flag. Such values apply to
// every command, so one that a command does not need is not an error.
func (a *app) isDefault(flag string) bool {
	return a.getenv(environmentName(flag)) != "" || slices.Contains(a.configured, flag)
}
