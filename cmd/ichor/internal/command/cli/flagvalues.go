package cli

import (
	"fmt"
	"net/netip"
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

// FillFlags parses the flags that were typed, and sets the others from the user's defaults.
func (a *App) FillFlags(cmd *cobra.Command) error {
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
	a.Typed = TypedFlags(cmd)
	if err := FlagsFromEnvironment(cmd, a.Getenv); err != nil {
		return err
	}
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if slices.Contains(typed, flag) {
			return
		}
		if err := a.normalizeFlag(cmd, flag); err != nil {
			fmt.Fprintf(a.Err, "warning: %s: %s\n", EnvironmentName(flag.Name), a.Clean(err.Error()))
		}
	})
	if err := a.flagsFromConfig(cmd); err != nil {
		return err
	}
	return a.UseDefaultBackupRoot(cmd)
}

// normalizeFlag replaces the values of a text flag with their normal form. Package pflag has parsed the other types.
func (a *App) normalizeFlag(cmd *cobra.Command, flag *pflag.Flag) error {
	values := FlagValues(flag)
	isText := strings.HasPrefix(flag.Value.Type(), "string")
	if !isText || len(values) == 0 || flag.Value.String() == "" {
		return nil
	}
	values, err := ExpandHomes(flag.Name, values, userconfig.Home(a.Getenv))
	if err != nil {
		return err
	}
	if values, err = userconfig.Parse(settingKey(cmd, flag), values); err != nil {
		return err
	}
	return SetFlag(flag, values)
}

// ExpandHomes expands ~ in the values of a flag, as a shell does in a separate argument.
func ExpandHomes(flag string, values []string, home string) ([]string, error) {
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
	for key, saved := range SavedFlags(cmd) {
		if saved == flag {
			return key
		}
	}
	return sameForm[flag.Name]
}

// SavedFlags returns the flags of a command that the config file can set, by their keys.
func SavedFlags(cmd *cobra.Command) map[string]*pflag.Flag {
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
func (a *App) flagsFromConfig(cmd *cobra.Command) error {
	flags := SavedFlags(cmd)
	if slices.Contains(offlineCommands, topCommand(cmd)) {
		delete(flags, "node-proxy") // Every command has the flag, but these must work with a broken config file.
	}
	if len(flags) == 0 {
		return nil
	}
	config, err := userconfig.Load(a.Getenv)
	if err != nil {
		return failure.New(err, "correct the config file, or set ICHOR_CONFIG=none")
	}
	// Another fleet must not inherit this one's state, credentials or signers.
	for _, key := range []string{"state", "agent.repo"} {
		if flag := flags[key]; flag != nil && flag.Changed && config.Differs(key, flag.Value.String()) {
			fmt.Fprintf(a.Err, "Ignoring %s: it is for a different --%s.\n", a.Clean(config.Path), flag.Name)
			a.ignoresConfig = true
			return nil
		}
	}
	for _, key := range userconfig.Keys() {
		flag, values := flags[key], config.Get(key)
		if flag == nil || flag.Changed || len(values) == 0 {
			continue
		}
		a.WarnOfSaved(config, key)
		if err := giveFlag(cmd.Flags(), flag, values); err != nil {
			return fmt.Errorf("%s: %s: %w", config.Path, key, err)
		}
		a.Configured = append(a.Configured, flag.Name)
	}
	return nil
}

// WarnOfSaved reports a saved value that is invalid.
func (a *App) WarnOfSaved(config *userconfig.File, key string) {
	if err := config.Check(key); err != nil {
		fmt.Fprintf(a.Err, "warning: %s\n  → run 'ichor config set %s VALUE', or 'ichor config unset %[2]s'\n", a.Clean(err.Error()), key)
	}
}

// SavedConfig returns the config file, or nil if it is unreadable or for another fleet.
func (a *App) SavedConfig() *userconfig.File {
	config, err := userconfig.Load(a.Getenv)
	if err != nil || a.ignoresConfig {
		return nil // The commands that need the file have reported this.
	}
	return config
}

// DefaultOf returns a setting's variable, or else its saved values, for a command that lacks the flag.
// The commands that have the flag report an invalid value.
func (a *App) DefaultOf(key string) []string {
	if text := a.Getenv(EnvironmentName(key)); text != "" {
		var list pflag.FlagSet
		values := list.StringSlice(key, nil, "")
		if list.Set(key, text) != nil {
			return nil
		}
		parsed, _ := userconfig.Parse(key, *values)
		return parsed
	}
	if config := a.SavedConfig(); config != nil {
		return config.Get(key)
	}
	return nil
}

// IsDefault reports whether the environment or the config file sets a flag. Such values apply to
// every command, so one that a command does not need is not an error.
func (a *App) IsDefault(flag string) bool {
	return a.Getenv(EnvironmentName(flag)) != "" || slices.Contains(a.Configured, flag)
}

func FlagValues(flag *pflag.Flag) []string {
	if list, is := flag.Value.(pflag.SliceValue); is {
		return list.GetSlice()
	}
	return []string{flag.Value.String()}
}

// SetFlag stores values. It does not split those of a list at commas.
func SetFlag(flag *pflag.Flag, values []string) error {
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
	return SetFlag(flag, values)
}

func ParseNetworks(list []string) ([]netip.Prefix, error) {
	var networks []netip.Prefix
	for _, text := range list {
		network, err := setting.ParseNetwork(text)
		if err != nil {
			return nil, fmt.Errorf("--trust-maintenance-network: %w", err)
		}
		networks = append(networks, network)
	}
	return slices.Compact(networks), nil
}

const (
	GeneralFlags = "Flags:"
	// GroupNote is the annotation that overrides a flag's heading.
	GroupNote = "group"
)
