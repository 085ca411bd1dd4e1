package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/setting"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/internal/helper/failure"
)

// A flag takes its value from the command line, else from its variable, else from the config file.
// All three pass through the same parser.
//
// An invalid value on the command line is an error. An invalid default is only a warning, because it
// reaches every command, including those that never use it. It is kept as written for the code that
// uses it to refuse: without it, a command would select another state or server.

// fillFlags parses the flags that were typed, and sets the others from the user's defaults.
func (a *app) fillFlags(cmd *cobra.Command) error {
	if err := useFleetAsRepo(cmd); err != nil {
		return err
	}
	var typed []*pflag.Flag
	cmd.Flags().Visit(func(flag *pflag.Flag) { typed = append(typed, flag) })
	for _, flag := range typed {
		if err := a.normalizeFlag(cmd, flag); err != nil {
			return fmt.Errorf("--%s: %w", flag.Name, err)
		}
	}
	a.typed = typedFlags(cmd)
	if err := flagsFromEnvironment(cmd, a.getenv); err != nil {
		return err
	}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if slices.Contains(typed, flag) {
			return
		}
		if err := a.normalizeFlag(cmd, flag); err != nil {
			fmt.Fprintf(a.err, "warning: %s: %s\n", environmentName(flag.Name), a.clean(err.Error()))
		}
	})
	if err := a.flagsFromConfig(cmd); err != nil {
		return err
	}
	return a.useDefaultBackupRoot(cmd)
}

// normalizeFlag replaces the values of a text flag with their normal form. Package pflag has parsed the other types.
func (a *app) normalizeFlag(cmd *cobra.Command, flag *pflag.Flag) error {
	values := flagValues(flag)
	isText := strings.HasPrefix(flag.Value.Type(), "string")
	if !isText || len(values) == 0 || flag.Value.String() == "" {
		return nil
	}
	values, err := expandHomes(flag.Name, values, userconfig.Home(a.getenv))
	if err != nil {
		return err
	}
	if values, err = userconfig.Parse(settingKey(cmd, flag), values); err != nil {
		return err
	}
	return setFlag(flag, values)
}

// expandHomes expands ~ in the values of a flag, as a shell does in a separate argument.
func expandHomes(flag string, values []string, home string) ([]string, error) {
	if flag == "reason" { // It is prose.
		return values, nil
	}
	var expanded []string
	for _, value := range values {
		prefix := ""
		if role, file, found := strings.Cut(value, "="); found && flag == "patch" && !strings.HasPrefix(role, "~") {
			prefix = role + "="
			value = file
		}
		value, err := setting.ExpandHome(value, home)
		if err != nil {
			return nil, err
		}
		expanded = append(expanded, prefix+value)
	}
	return expanded, nil
}

// sameForm maps the flags that cannot be saved to a key that has the same form.
var sameForm = map[string]string{
	"backup-endpoint": "state-endpoint",
	"s3-endpoint":     "state-endpoint",
	"s3-addressing":   "state-addressing",
}

// settingKey returns the key whose parser applies to a flag, or "".
func settingKey(cmd *cobra.Command, flag *pflag.Flag) string {
	for key, saved := range savedFlags(cmd) {
		if saved == flag {
			return key
		}
	}
	return sameForm[flag.Name]
}

// savedFlags returns the flags of a command that the config file can set, by their keys.
func savedFlags(cmd *cobra.Command) map[string]*pflag.Flag {
	runsAgent := slices.Contains([]string{"agent", "apply", "check"}, cmd.Name())
	flags := map[string]*pflag.Flag{}
	for _, key := range userconfig.Keys() {
		name := userconfig.Flag(key)
		if key == "agent.log-level" && cmd.Name() == "apply" {
			name = "log"
		}
		if flag := cmd.Flags().Lookup(name); flag != nil && (name == key || runsAgent) {
			flags[key] = flag
		}
	}
	return flags
}

// flagsFromConfig fills the flags that are still unset from the config file.
func (a *app) flagsFromConfig(cmd *cobra.Command) error {
	flags := savedFlags(cmd)
	if slices.Contains(offlineCommands, topCommand(cmd)) {
		delete(flags, "node-proxy") // Every command has the flag, but these must work with a broken config file.
	}
	if len(flags) == 0 {
		return nil
	}
	config, err := userconfig.Load(a.getenv)
	if err != nil {
		return failure.New(err, "correct the config file, or set ICHOR_CONFIG=none")
	}
	// Another fleet must not inherit this one's state, credentials or signers.
	for _, key := range []string{"state", "agent.repo"} {
		if flag := flags[key]; flag != nil && flag.Changed && config.Differs(key, flag.Value.String()) {
			fmt.Fprintf(a.err, "Ignoring %s: it is for a different --%s.\n", a.clean(config.Path), flag.Name)
			a.ignoresConfig = true
			return nil
		}
	}
	for _, key := range userconfig.Keys() {
		flag, values := flags[key], config.Get(key)
		if flag == nil || flag.Changed || len(values) == 0 {
			continue
		}
		a.warnOfSaved(config, key)
		if err := giveFlag(cmd.Flags(), flag, values); err != nil {
			return fmt.Errorf("%s: %s: %w", config.Path, key, err)
		}
		a.configured = append(a.configured, flag.Name)
	}
	return nil
}

// warnOfSaved reports a saved value that is invalid.
func (a *app) warnOfSaved(config *userconfig.File, key string) {
	if err := config.Check(key); err != nil {
		fmt.Fprintf(a.err, "warning: %s\n  → run 'ichor config set %s VALUE', or 'ichor config unset %[2]s'\n", a.clean(err.Error()), key)
	}
}

// savedConfig returns the config file, or nil if it is unreadable or for another fleet.
func (a *app) savedConfig() *userconfig.File {
	config, err := userconfig.Load(a.getenv)
	if err != nil || a.ignoresConfig {
		return nil // The commands that need the file have reported this.
	}
	return config
}

// defaultOf returns a setting's variable, or else its saved values, for a command that lacks the flag.
// The commands that have the flag report an invalid value.
func (a *app) defaultOf(key string) []string {
	if text := a.getenv(environmentName(key)); text != "" {
		var list pflag.FlagSet
		values := list.StringSlice(key, nil, "")
		if list.Set(key, text) != nil {
			return nil
		}
		parsed, _ := userconfig.Parse(key, *values)
		return parsed
	}
	if config := a.savedConfig(); config != nil {
		return config.Get(key)
	}
	return nil
}

// isDefault reports whether the environment or the config file sets a flag. Such values apply to
// every command, so one that a command does not need is not an error.
func (a *app) isDefault(flag string) bool {
	return a.getenv(environmentName(flag)) != "" || slices.Contains(a.configured, flag)
}

func flagValues(flag *pflag.Flag) []string {
	if list, is := flag.Value.(pflag.SliceValue); is {
		return list.GetSlice()
	}
	return []string{flag.Value.String()}
}

// setFlag stores values. It does not split those of a list at commas.
func setFlag(flag *pflag.Flag, values []string) error {
	if list, is := flag.Value.(pflag.SliceValue); is {
		return list.Replace(values)
	}
	return flag.Value.Set(values[0])
}

// giveFlag is setFlag, and also marks the flag as given, which only [pflag.FlagSet.Set] can do.
func giveFlag(flags *pflag.FlagSet, flag *pflag.Flag, values []string) error {
	if _, isList := flag.Value.(pflag.SliceValue); !isList {
		return flags.Set(flag.Name, values[0])
	}
	if err := flags.Set(flag.Name, ""); err != nil {
		return err
	}
	return setFlag(flag, values)
}
