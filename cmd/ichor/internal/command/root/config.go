package root

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
)

func configCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Show or change your default flags",
		Long: `The config file holds default flag values for one fleet. It is ichor/config.yaml in your config
directory (~/.config on Linux). Set ICHOR_CONFIG to an absolute path to use another file, or to
"none" to use no file. Ichor never looks for it in the fleet repository.

Flags override ICHOR_* variables, which override the file. A command that is given a different
--state, or a different repository for the agent, ignores the whole file.

"checkout" is the fleet checkout that commands use from a directory without a fleet. The other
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
		return SetConfig(a, settings)
	}
	unset := func(_ *cobra.Command, args []string) error { return SetConfig(a, map[string][]string{args[0]: nil}) }
	cmd.AddCommand(
		&cobra.Command{Use: "set KEY VALUE... | KEY=VALUE...", Short: "Set defaults", Args: cobra.MinimumNArgs(1), ValidArgs: userconfig.Keys(), RunE: set,
			Example: "  ichor config set agent.ssh-key ~/.ssh/deploy_key\n  ichor config set state=s3://ichor-state/fleet state-region=eu-1"},
		&cobra.Command{Use: "unset KEY", Short: "Remove a default", Args: cobra.ExactArgs(1), ValidArgs: userconfig.Keys(), RunE: unset},
		&cobra.Command{Use: "view", Short: "Print the file's path and values", Args: cobra.NoArgs,
			RunE: func(*cobra.Command, []string) error { return viewConfig(a) }},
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
			return nil, failure.New(fmt.Errorf("argument %d is not of the form KEY=VALUE", n+1), "see 'ichor config set --help'")
		}
		settings[key] = append(settings[key], value)
	}
	return settings, nil
}

// SetConfig saves all of the settings, or none. A key without values is removed.
func SetConfig(a *cli.App, settings map[string][]string) error {
	config, err := userconfig.Load(a.Getenv)
	if err != nil {
		return err
	}
	checkout := watched.SavedCheckout(config)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if err := config.Set(key, settings[key]...); err != nil {
			return err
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

func viewConfig(a *cli.App) error {
	config, err := userconfig.Load(a.Getenv)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.Data(), "# %s\n", a.Clean(cmp.Or(config.Path, "no config file is in use")))
	for _, key := range userconfig.Keys() {
		if values := config.Get(key); len(values) > 0 {
			if strings.HasSuffix(key, "-url-file") && userconfig.HasURL(values[0]) {
				values = []string{"(hidden: a URL instead of a file)"}
			}
			fmt.Fprintf(a.Data(), "%s: %s\n", key, a.Clean(strings.Join(values, ", ")))
			a.WarnOfSaved(config, key)
		}
	}
	return nil
}
