package root

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/internal/text/duration"
)

// durationFlag accepts the durations that the YAML files accept.
type durationFlag struct{ pflag.Value }

func (f durationFlag) Set(text string) error {
	parsed, err := duration.Parse(text)
	if err != nil {
		return err
	}
	return f.Value.Set(parsed.String())
}

// acceptDays wraps every duration flag of a command tree.
func acceptDays(cmd *cobra.Command) {
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(func(flag *pflag.Flag) {
			if flag.Value.Type() == "duration" {
				// pflag omits the default "0s" from the help only for its own type.
				if flag.Value = (durationFlag{flag.Value}); flag.DefValue == "0s" {
					flag.DefValue = "0"
				}
			}
		})
	}
	for _, child := range cmd.Commands() {
		acceptDays(child)
	}
}
