package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/watched"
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
	set := func(_ *cobra.Command, args []string) error {
		settings, err := parseSettings(args)
		if err != nil {
			return err
		}
		return a.setConfig(settings)
	}
	unset := func(_ *cobra.Command, args []string) error { return a.setConfig(map[string][]string{args[0]: nil}) }
	cmd.AddCommand(
		&cobra.Command{Use: "set KEY VALUE... | KEY=VALUE...", Short: "Set defaults", Args: cobra.MinimumNArgs(1), ValidArgs: userconfig.Keys(), RunE: set,
			Example: "  ichor config set agent.ssh-key ~/.ssh/deploy_key\n  ichor config set state=s3://ichor-state/fleet state-region=eu-1"},
		&cobra.Command{Use: "unset KEY", Short: "Remove a default", Args: cobra.ExactArgs(1), ValidArgs: userconfig.Keys(), RunE: unset},
		&cobra.Command{Use: "view", Short: "Print the file's path and values", Args: cobra.NoArgs,
			RunE: func(*cobra.Command, []string) error { return a.viewConfig() }},
	)
	return cmd
}

// parseSettings returns the values of each key in the arguments of 'config set'. A repeated key is a list.
func parseSettings(args []string) (map[string][]string, error) {
	if len(args) > 1 && !strings.Contains(args[0], "=") {
		return map[string][]string{args[0]: args[1:]}, nil
	}
	settings := map[string][]string{}
	for n, arg := range args {
		key, value, found := strings.Cut(arg, "=")
		if !found {
			return nil, usageError(fmt.Errorf("argument %d is not of the form KEY=VALUE", n+1), "see 'ichor config set --help'")
		}
		settings[key] = append(settings[key], value)
	}
	return settings, nil
}

// setConfig saves all of the settings, or none. A key without values is removed.
func (a *app) setConfig(settings map[string][]string) error {
	config, err := userconfig.Load(a.getenv)
	if err != nil {
		return err
	}
	checkout := watched.SavedCheckout(config)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if err := config.Set(key, settings[key]...); err != nil {
			return err
		}
		if err := a.checkSetting(key, settings[key]); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	// Pointing the agent at a server must not lose the only record of the checkout.
	if _, moved := settings["agent.repo"]; moved && checkout != "" && watched.SavedCheckout(config) == "" {
		if err := config.Set("checkout", checkout); err != nil {
			return err
		}
	}
	return config.Save()
}

// checkSetting rejects a value that its flag cannot parse now, rather than when a command needs it.
func (a *app) checkSetting(key string, values []string) error {
	name := userconfig.Flag(key)
	flag := cmp.Or(a.agentCommand().Flags().Lookup(name), a.uiCommand().Flags().Lookup(name))
	if flag == nil || len(values) == 0 {
		return nil
	}
	return setFlag(flag, values)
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
	if slices.Contains(offlineCommands, topCommand(cmd)) {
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

// savedViaState reports whether the user's defaults deliver operations through the state, as a protected branch requires.
func (a *app) savedViaState() bool {
	value := a.getenv(environmentName("via-state"))
	if config, err := userconfig.Load(a.getenv); err == nil && value == "" {
		value = cmp.Or(config.Get("via-state")...)
	}
	saved, _ := strconv.ParseBool(value) // The commands that have the flag report a wrong value.
	return saved
}
